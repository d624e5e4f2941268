package e2e

import (
	"context"
	"fmt"
	"slices"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// hosts returns the ports that the API lists for the fleet's service, sorted.
func (h *harness) hosts(ctx context.Context) ([]int, error) {
	s, err := h.API.Service(ctx, h.Service)
	var ports []int
	for _, host := range s.Hosts {
		ports = append(ports, host.Port)
	}
	slices.Sort(ports)
	return ports, err
}

// portsOf returns the ports of upstreams, sorted.
func portsOf(us []*localfleet.Upstream) []int {
	var ports []int
	for _, u := range us {
		ports = append(ports, u.Port)
	}
	slices.Sort(ports)
	return ports
}

// awaitListed waits until the API lists exactly these upstreams for the fleet's service.
func (h *harness) awaitListed(us ...*localfleet.Upstream) {
	h.t.Helper()
	want := portsOf(us)
	h.eventually("hosts in the API", func(ctx context.Context) error {
		got, err := h.hosts(ctx)
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("the API lists ports %v, want %v", got, want)
		}
		return err
	})
}
