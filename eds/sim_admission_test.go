package eds

import (
	"crypto/ed25519"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/auth/keyfile"
)

// announceEndpoint starts a member that announces endpoint for service. The zero endpoint means the member's own address.
func (w *world) announceEndpoint(seed *gossip.Pool, service string, endpoint netip.Addr, opts gossip.Options) *gossip.Pool {
	opts.Bind = w.addr()
	opts.Seeds = []string{seed.Self().Gossip.String()}
	if !endpoint.IsValid() {
		endpoint = opts.Bind.Addr()
	}
	return w.join(fleet.Member{
		ID: uuid.New(), Role: fleet.RoleUpstream, Started: time.Now(), Version: fleet.FormatVersion, Service: service,
		Endpoint: fleet.Endpoint{Addr: netip.AddrPortFrom(endpoint, 5432), Weight: 1, Health: fleet.Healthy},
		Probe:    fleet.Probe{Kind: fleet.ProbeNone},
	}, opts)
}

func quarantineReason(s *node, id uuid.UUID) string {
	for _, m := range s.Snapshot().Members {
		if m.ID == id {
			return m.Quarantine
		}
	}
	return "not there"
}

func TestGossipMemberIsQuarantinedForAnnouncingAnAddressItDoesNotOwn(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		s := w.eds(gossip.Options{}, openTestDB(t))
		w.upstream(s.pool)
		database := netip.MustParseAddr("10.9.9.9")
		declared := w.announceEndpoint(s.pool, service, database, gossip.Options{})
		advertised := w.announceEndpoint(s.pool, service, database, gossip.Options{Advertise: netip.AddrPortFrom(database, gossip.DefaultPort)})
		w.within(5*time.Second, "the honest upstream is served", func() bool { return served(s.Snapshot()) == 1 })
		for _, p := range []*gossip.Pool{declared, advertised} {
			w.within(10*time.Second, "the member is quarantined", func() bool { q := quarantineReason(s, p.Self().ID); return q != "" && q != "not there" })
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, snap := range s.snapshot {
			for _, svc := range snap.Services {
				for _, h := range svc.Endpoints {
					if h.Addr.Addr() == database {
						t.Fatalf("the database is listed as endpoint %+v, want it in no Snapshot", h)
					}
				}
			}
		}
	})
}

func TestGossipMemberMayAnnounceAThirdPartyAddressInAnAllowlistedNetwork(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.trust.AllowAddresses = []netip.Prefix{netip.MustParsePrefix("10.9.0.0/16")}
		s := w.eds(gossip.Options{}, openTestDB(t))
		w.announceEndpoint(s.pool, service, netip.MustParseAddr("10.9.9.9"), gossip.Options{})
		w.within(5*time.Second, "the endpoint in the allowed network is served", func() bool { return served(s.Snapshot()) == 1 })
	})
}

func TestAddressVerificationDelaysANewUpstreamByAtMost100ms(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		s := w.eds(gossip.Options{}, openTestDB(t))
		time.Sleep(time.Second)
		w.upstream(s.pool)
		w.within(100*time.Millisecond, "a new upstream is served", func() bool { return served(s.Snapshot()) == 1 })
	})
}

func TestServiceWithSigningKeysAcceptsOnlyEndpointsSignedWithACurrentKey(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		path := filepath.Join(t.TempDir(), "service.keys")
		pair := func() (ed25519.PrivateKey, string) {
			private, public, err := keyfile.NewService("payments")
			if err != nil {
				t.Fatal(err)
			}
			file := filepath.Join(t.TempDir(), "key")
			write(t, file, private)
			_, key, err := keyfile.ReadService(file)
			if err != nil {
				t.Fatal(err)
			}
			return key, public
		}
		key, public := pair()
		next, nextPublic := pair()
		write(t, path, public)
		w.trust.ServiceKeys = path
		s := w.eds(gossip.Options{}, openTestDB(t))
		holder := w.announceEndpoint(s.pool, "payments", netip.Addr{}, gossip.Options{SigningKey: key})
		unsigned := w.announceEndpoint(s.pool, "payments", netip.Addr{}, gossip.Options{})
		w.announceEndpoint(s.pool, "users", netip.Addr{}, gossip.Options{})
		later := w.announceEndpoint(s.pool, "payments", netip.Addr{}, gossip.Options{SigningKey: next})
		w.within(5*time.Second, "the key's holder and the service without keys are served", func() bool { return totalServed(s.Snapshot()) == 2 })
		w.within(time.Second, "the unsigned member is quarantined", func() bool { return quarantineReason(s, unsigned.Self().ID) != "" })
		changed := holder.Self()
		changed.Endpoint.Weight = 7
		if _, err := holder.Announce(changed); err != nil {
			t.Fatal(err)
		}
		w.within(2*time.Second, "the holder's new weight is accepted", func() bool {
			h := findEndpoint(s.Snapshot(), "payments", holder.Self().ID)
			return h.Served && h.Weight == 7
		})
		write(t, path, public+"\n"+nextPublic)
		w.within(5*time.Second, "both keys are accepted", func() bool { return totalServed(s.Snapshot()) == 3 })
		write(t, path, nextPublic)
		w.within(5*time.Second, "only the new key is accepted", func() bool {
			return quarantineReason(s, holder.Self().ID) != "" && findEndpoint(s.Snapshot(), "payments", later.Self().ID).Served
		})
		write(t, path, "nonsense")
		time.Sleep(5 * time.Second)
		if n := totalServed(s.Snapshot()); n != 2 {
			t.Errorf("%d endpoints are served with an invalid key file, want 2 as before", n)
		}
	})
}

func totalServed(snap *registry.Snapshot) int {
	n := 0
	for _, s := range snap.Services {
		n += len(s.Served())
	}
	return n
}

func findEndpoint(snap *registry.Snapshot, service string, id uuid.UUID) *registry.Endpoint {
	s, _ := snap.Find(service)
	for _, h := range s.Endpoints {
		if h.ID == id {
			return h
		}
	}
	return &registry.Endpoint{}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}
