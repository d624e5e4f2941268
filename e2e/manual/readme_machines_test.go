package manual

import (
	"context"
	"fmt"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestFleetWithUserManagedKeysWorksAsDocumented(t *testing.T) {
	harness.Parallel(t)
	m := lan.New(t, "10.0.0.5", "10.0.0.6", "10.0.0.7", "10.0.0.8")
	for _, prefix := range []string{"(umask 077; rollcall keygen gossip", "rollcall certs init"} {
		if err := harness.Terminal(t, m.Home, "sh -c '"+m.ManualCommand(docs.OwnKeysSection, prefix)+"'").Wait(harness.Context(t)); err != nil {
			t.Fatal(err)
		}
	}
	var servers []*localfleet.Process
	for _, host := range []string{"10.0.0.5", "10.0.0.6"} {
		p := m.StartOn(host, m.ManualCommand(docs.OwnKeysSection, "rollcall eds --gossip "+host))
		if err := p.Await(harness.Context(t), m.API(host).Ready); err != nil {
			t.Fatal(err)
		}
		servers = append(servers, p)
	}
	upstream := m.StartOn("10.0.0.7", m.ManualCommand(docs.OwnKeysSection, "rollcall upstream -p 8081 --address"))
	for _, host := range []string{"10.0.0.5", "10.0.0.6"} {
		m.AwaitEndpoint(upstream, m.API(host), "myservice", m.Addr("10.0.0.7"))
	}
	admin := testfleet.NewAdminVia(localfleet.DefaultAddresses().Admin, m.Dialer("10.0.0.8"))
	envoy := m.StartOn("10.0.0.8", m.ManualCommand(docs.OwnKeysSection, "rollcall envoy run --eds"))
	has := func(want int) {
		t.Helper()
		err := envoy.Await(harness.Context(t), func(ctx context.Context) error {
			served, err := admin.HealthyAddrs(ctx, localfleet.Backend)
			if err == nil && len(served) != want {
				err = fmt.Errorf("envoy has %v, want %d", served, want)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	has(1)
	servers[0].Kill()
	upstream.Kill()
	has(0) // by the second EDS server, whose certificate Envoy trusts
}

func TestProgramOfAnotherMachineIsRegistered(t *testing.T) {
	harness.Parallel(t)
	m := lan.New(t, "10.0.0.5", "10.0.0.9")
	cache := m.StartOn("10.0.0.9", "python3 -m http.server 6379 --bind 10.0.0.9")
	api := m.API("10.0.0.5")
	if err := m.StartOn("10.0.0.5", m.ManualCommand(docs.ApplicationsPage, "rollcall eds --allow-address")).Await(harness.Context(t), api.Ready); err != nil {
		t.Fatal(err)
	}
	p := m.StartOn("10.0.0.5", m.ManualCommand(docs.ApplicationsPage, "rollcall register"))
	m.AwaitEndpoint(p, api, "cache", m.Addr("10.0.0.9"))
	cache.Kill()
	err := p.Await(harness.Context(t), func(ctx context.Context) error {
		s, err := api.Service(ctx, "cache")
		if err == nil && len(s.Hosts) > 0 && s.Hosts[0].Served {
			err = fmt.Errorf("it is still served: %+v", s.Hosts)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
	if err := p.Stop(harness.Context(t)); err != nil {
		t.Error(err)
	}
}
