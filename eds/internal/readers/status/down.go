package status

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// down is an endpoint that should serve, and does not answer or fails all requests.
type down struct {
	service string
	*registry.Endpoint
}

// downs returns those of a service, and counts the others that serve.
func downs(s *registry.Service) (list []down, up int) {
	for i, e := range s.Endpoints {
		switch {
		case i > 0 && s.Endpoints[i-1].Addr == e.Addr, withheld(s, e):
		case e.IsDown(), e.State == registry.StateLying:
			list = append(list, down{s.Name, e})
		case e.Served:
			up++
		}
	}
	for _, e := range s.Departed {
		if e.IsDown() && !withheld(s, e) {
			list = append(list, down{s.Name, e})
		}
	}
	return list, up
}

// lastOf returns when the last of them went.
func lastOf(list []down) time.Time {
	return slices.MaxFunc(list, func(a, b down) int { return a.Since.Compare(b.Since) }).Since
}

// withheld reports whether an operator keeps an endpoint of s out of service.
func withheld(s *registry.Service, e *registry.Endpoint) bool {
	if e.Served {
		return false
	}
	o := e.Override
	return o != nil && (o.State == override.Drain || o.State == override.Exclude) || s.Mode == override.Pin && e.Source == registry.Gossip
}
