package xds

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

func TestInvalidEndpointsAreOmittedAndLogged(t *testing.T) {
	bad := []*registry.Endpoint{registrytest.Endpoint("0.0.0.0:80"), registrytest.Endpoint("10.0.0.4:0"), registrytest.Endpoint("10.0.0.5:80"), registrytest.Endpoint("10.0.0.6:80")}
	bad[2].Weight = 0
	bad[3].Tags = map[string]string{"tag": "\xff"}
	s := service("web", hostA)
	s.Endpoints = append(s.Endpoints, bad...)
	rand.Shuffle(len(s.Endpoints), func(i, j int) { s.Endpoints[i], s.Endpoints[j] = s.Endpoints[j], s.Endpoints[i] })

	var log lines
	server := start(t, Options{Logger: log.logger()})
	snap := settled(registry.Service{Name: "no/service", Endpoints: service("", hostB).Endpoints}, s)
	server.Update(snap)
	server.Update(snap)
	c := openEDS(t, server.conn)
	c.subscribe("web")
	next(t, c, "1", "web: "+hostA)
	named := log.with("level=ERROR", "web")
	if len(named) != 1 {
		t.Fatalf("logged %d errors, want 1: %q", len(named), named)
	}
	for _, h := range bad {
		if !strings.Contains(named[0], h.Addr.String()) {
			t.Errorf("the invalid endpoint %s is missing from the log line %q", h.Addr, named[0])
		}
	}
	if got := log.with("level=ERROR", "no/service"); len(got) == 0 {
		t.Error("no error was logged for the service name with a slash")
	}
}

func TestOutOfServiceEndpointsAreOmittedFromTheAssignment(t *testing.T) {
	s := service("web", hostA, hostB)
	s.Endpoints[1].Served = false
	server := start(t, Options{})
	server.Update(settled(s))
	c := openDeltaEDS(t, server.conn)
	c.subscribe("web")
	next(t, c, "1", "web: "+hostA)
}
