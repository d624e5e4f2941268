package security

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	words "github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/auth/keyfile"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// secrets are the files of a pool with a gossip key, which all members have, and a key of the EDS
// servers.
type secrets struct {
	dir string
	raw []byte // the gossip key
}

func newSecrets(t *testing.T) secrets {
	t.Helper()
	s := secrets{dir: t.TempDir()}
	key := must.Get(gossip.NewKey())(t)
	s.raw = must.Get(base64.StdEncoding.DecodeString(key))(t)
	private, public, err := keyfile.NewEDS()
	must.NoError(t, err)
	for name, text := range map[string]string{"gossip.key": key, "eds.key": private, "eds.pub": public} {
		must.NoError(t, os.WriteFile(filepath.Join(s.dir, name), []byte(text+"\n"), 0o600))
	}
	return s
}

func (s secrets) member() []string {
	return []string{"--gossip-key-file", filepath.Join(s.dir, "gossip.key")}
}

func (s secrets) server() []string {
	return append(s.member(), "--eds-key", filepath.Join(s.dir, "eds.key"))
}

func (s secrets) wary() []string {
	return append(s.member(), "--eds-pub", filepath.Join(s.dir, "eds.pub"))
}

// startImpostor is a member with the gossip key that claims to be an EDS server with this id.
func startImpostor(h *harness.Fleet, s secrets, id uuid.UUID, seeds ...string) *gossip.Pool {
	h.T.Helper()
	p, err := gossip.Start(gossip.Options{
		Member: words.Member{ID: id, Role: words.RoleEDS, Started: time.Now(), Version: words.FormatVersion},
		Fleet:  h.Pool, Bind: netip.MustParseAddrPort("127.0.0.1:0"), Keys: [][]byte{s.raw}, Seeds: seeds, Logger: slog.New(slog.DiscardHandler),
	})
	must.NoError(h.T, err)
	h.T.Cleanup(func() { _ = p.Close() })
	return p
}

// addUpstreamWithGossipAddr starts an upstream with a known gossip address.
func addUpstreamWithGossipAddr(h *harness.Fleet, args ...string) (*localfleet.Upstream, words.Member) {
	h.T.Helper()
	at := localfleet.LoopbackAddr(harness.FreePort(h.T))
	u := h.AddUpstream(append(args, "--gossip", at)...)
	return u, words.Member{ID: uuid.MustParse(u.ID), Gossip: netip.MustParseAddrPort(at)}
}

// serverAt returns the EDS server that gossips at addr, from api.
func serverAt(t *testing.T, api *localfleet.API, addr string) words.Member {
	t.Helper()
	var got struct {
		Members []struct{ ID, Gossip, Role string }
	}
	var server words.Member
	harness.Eventually(t, func(ctx context.Context) error {
		if err := api.Get(ctx, "/members", &got); err != nil {
			return err
		}
		for _, m := range got.Members {
			if m.Gossip == addr && m.Role == string(words.RoleEDS) {
				server = words.Member{ID: uuid.MustParse(m.ID), Gossip: netip.MustParseAddrPort(addr)}
				return nil
			}
		}
		return fmt.Errorf("no EDS server gossips at %s: %+v", addr, got)
	})
	return server
}

const unsigned = "not signed with the EDS servers' key"

func TestADrainWaitsForNoImpostor(t *testing.T) {
	harness.Parallel(t)
	for name, wary := range map[string]bool{"with --eds-pub": true, "without": false} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			h, s := harness.New(t), newSecrets(t)
			h.AddEDS(s.server()...)
			args := append(s.member(), "--drain-timeout", "3s")
			if wary {
				args = append(s.wary(), "--drain-timeout", "10m")
			}
			u, self := addUpstreamWithGossipAddr(h, args...)
			fake := startImpostor(h, s, uuid.New(), self.Gossip.String())
			id := fake.Self().ID.String()
			h.Eventually("the impostor joins", func(context.Context) error {
				if i, ok := words.FindMember(fake.Members(), self.ID); !ok || fake.Members()[i].Liveness != words.Alive {
					return fmt.Errorf("it sees %+v", fake.Members())
				}
				return nil
			})
			must.NoError(t, fake.SendReceipt(&self, words.Receipt{Revision: 1, State: words.ReceiptServing, Clients: 77}))
			if wary {
				h.AwaitLogLine(u.Process, "member is quarantined", id)
				h.AwaitLogLine(u.Process, "ignored a message", unsigned)
			} else {
				h.AwaitLogLine(u.Process, `msg="endpoint in service" envoys=77 `, id)
			}
			h.AddEnvoy(envoy.GRPC)
			h.AwaitUpstreams(u)

			must.NoError(t, u.Stop(harness.Context(t)))
			log := u.Log()
			waited := strings.Contains(log, "drain incomplete: stopping anyway")
			drained := strings.Contains(log, "msg=drained")
			if waited == wary || drained != wary {
				t.Errorf("it waited for the impostor: %t, it drained: %t:\n%s", waited, drained, log)
			}
			if wary && strings.Contains(log, "77 Envoys") {
				t.Error("the impostor's receipt is believed")
			}
		})
	}
}

// While the EDS server is suspended, an impostor claims in its name that no Envoy has the upstream
// any longer.
func TestForgedReceiptDoesNotEndADrain(t *testing.T) {
	harness.Parallel(t)
	for name, wary := range map[string]bool{"with --eds-pub": true, "without": false} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			h, s := harness.New(t), newSecrets(t)
			eds := h.AddEDS(s.server()...)
			h.AddEnvoy(envoy.GRPC)
			args := append(s.member(), "--drain-timeout", "10m")
			if wary {
				args = append(s.wary(), "--drain-timeout", "2s")
			}
			u, self := addUpstreamWithGossipAddr(h, args...)
			h.AwaitUpstreams(u)
			server := serverAt(t, h.API, h.Addresses.Gossip)
			fake := startImpostor(h, s, server.ID)

			must.NoError(t, eds.Signal(syscall.SIGSTOP))
			must.NoError(t, fake.SendReceipt(&self, words.Receipt{Revision: 1 << 40, State: words.ReceiptGone}))
			if wary {
				h.AwaitLogLine(u.Process, "ignored a message", unsigned)
			}
			must.NoError(t, u.Stop(harness.Context(t)))
			log := u.Log()
			waited := strings.Contains(log, "drain incomplete: stopping anyway") // for its answer, or for its Envoys once gossip misses it
			if drained := strings.Contains(log, "msg=drained"); waited != wary || drained == wary {
				t.Errorf("it waited for the EDS server: %t, it drained: %t:\n%s", waited, drained, log)
			}
		})
	}
}

// exclusion is an override that excludes a host, as EDS servers send it to each other.
func exclusion(t *testing.T, service, host string, by uuid.UUID) []byte {
	t.Helper()
	now := time.Now()
	list := must.Get(json.Marshal([]map[string]any{{
		"Service": service, "Host": host, "State": "exclude", "Since": now.UTC(), "Actor": "impostor", "Hosts": nil,
		"Stamp": fmt.Sprintf("%012x-%08x-%s", now.UnixMilli(), 0, hex.EncodeToString(by[:])),
	}}))(t)
	return append([]byte{4}, list...) // share's kindOverrides
}

func TestOnlyServersWithTheKeyShareOverrides(t *testing.T) {
	harness.Parallel(t)
	const forged, real = "10.9.9.1:80", "10.9.9.2:80"
	for name, locked := range map[string]bool{"with --eds-key": true, "without": false} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			h, s := harness.New(t), newSecrets(t)
			args := s.member()
			if locked {
				args = s.server()
			}
			first := h.AddEDS(args...)
			h.AddEnvoy(envoy.GRPC, "--no-retries")
			u := h.AddUpstream(s.member()...)
			h.AwaitUpstreams(u)
			at, second := addAnotherEDS(h, args...)
			_, third := addAnotherEDS(h, s.member()...) // like an EDS server, but without the key

			change(t, third, http.MethodPut, "/edsservice/"+h.Service, `{"hosts":[]}`)
			if !locked {
				awaitOverrides(h, "list")
				h.AwaitNoUpstreams()
			}
			fake := startImpostor(h, s, serverAt(t, h.API, at.Gossip).ID) // sends in the name of the second one
			must.NoError(t, fake.Share(new(serverAt(t, h.API, h.Addresses.Gossip)), exclusion(t, h.Service, forged, fake.Self().ID)))
			if !locked {
				awaitOverrides(h, forged, "list")
				return
			}
			h.AwaitLogLine(first, "ignored a message", unsigned)
			// Sent after the forged ones, over the same paths.
			change(t, second, http.MethodPatch, "/edsservice/"+h.Service+"/hosts/"+real, `{"state":"exclude"}`)
			awaitOverrides(h, real)
			load := h.StartLoad()
			h.AssertNoFailures(load)
			awaitOverrides(h, real)
			h.AwaitUpstreams(u)
		})
	}
}

// addAnotherEDS starts another EDS server, and waits until it is ready.
func addAnotherEDS(h *harness.Fleet, args ...string) (localfleet.Addresses, *localfleet.API) {
	h.T.Helper()
	at := harness.FreeAddresses(h.T)
	p := must.Get(h.StartEDSAt(at, append(args, "--join", h.Addresses.Gossip)...))(h.T)
	api := localfleet.NewAPI(at.HTTP)
	must.NoError(h.T, p.Await(harness.Context(h.T), api.Ready))
	return at, api
}

func change(t *testing.T, api *localfleet.API, method, path, body string) {
	t.Helper()
	if status, answer, err := api.Do(harness.Context(t), method, path, body); err != nil || status/100 != 2 {
		t.Fatalf("%s %s: status %d, %s, error %v", method, path, status, answer, err)
	}
}

// awaitOverrides waits until the first EDS server has overrides for exactly these hosts; "list" is a
// manual list.
func awaitOverrides(h *harness.Fleet, want ...string) {
	h.T.Helper()
	h.Eventually("overrides", func(ctx context.Context) error {
		var all struct{ Overrides []struct{ Host string } }
		err := h.API.Get(ctx, "/overrides", &all)
		var got []string
		for _, o := range all.Overrides {
			got = append(got, cmp.Or(o.Host, "list"))
		}
		if slices.Sort(got); err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("it is about %q, want %q", got, want)
		}
		return err
	})
}
