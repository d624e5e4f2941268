package xds

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

func TestDryRunOfAServiceChangePredictsTheVersionThatClientsReceive(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		now, then := largeService(100, 1), largeService(100, 7)
		expectPreview := func(of registry.Service, wantVersion string, wantClients int) {
			t.Helper()
			if version, clients := s.Preview(of); version != wantVersion || clients != wantClients {
				t.Errorf("version %q for %d clients, want %q for %d", version, clients, wantVersion, wantClients)
			}
		}
		s.Update(settled(now))
		expectPreview(then, "", 0)
		c.subscribe("crowd")
		first, err := c.recv()
		must(t, err)
		c.ack(first)
		s.eventually(t, "acknowledged", acked("crowd"))
		version, clients := s.Preview(then)
		if clients != 1 || version == "" {
			t.Errorf("the preview has version %q for %d clients, want a version for 1 client", version, clients)
		}
		s.Update(settled(then))
		second, err := c.recv()
		must(t, err)
		c.ack(second)
		s.eventually(t, "acknowledged", acked("crowd"))
		if got := s.ledger.Clients()[0].Services[0].Acked; got != version {
			t.Errorf("the client has version %q, the preview had %q", got, version)
		}
		expectPreview(then, version, 0)
	})
}
