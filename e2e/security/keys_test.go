package security

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	words "github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// awaitKeys waits until all members have said which keys they have, and the list is as it should be. On a
// busy machine one may answer too late.
func awaitKeys(h *harness.Fleet, is func(list string) bool) (list string) {
	h.T.Helper()
	h.Eventually("the keys of all members", func(context.Context) error {
		code, out := harness.Rollcall(h.T, "keys", "list", "--server", "http://"+h.Addresses.HTTP)
		if list = out; code != 0 || !is(out) {
			return fmt.Errorf("exit code %d: %s", code, out)
		}
		return nil
	})
	return list
}

func TestGossipKeyRotationUnderLoadIsAuditedAndLosesNoMember(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	dir := t.TempDir()
	newKey := func(name string) string {
		path := filepath.Join(dir, name)
		code, out := harness.Rollcall(t, "keygen", "gossip")
		if code != 0 {
			t.Fatal(out)
		}
		if err := os.WriteFile(path, []byte(out), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	edsFile, next := newKey("eds.key"), newKey("next.key")
	upstreamFile := filepath.Join(dir, "upstream.key")
	old, err := os.ReadFile(edsFile)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(upstreamFile, old, 0o600); err != nil {
		t.Fatal(err)
	}
	h.AddEDS("--gossip-key-file", edsFile)
	u := h.AddUpstream("--gossip-key-file", upstreamFile)
	h.AddEnvoy(envoy.GRPC, "--no-retries")
	h.AwaitUpstreams(u)
	load := h.StartLoad()

	keys := func(ok bool, args ...string) string {
		t.Helper()
		code, out := harness.Rollcall(t, append(append([]string{"keys"}, args...), "--server", "http://"+h.Addresses.HTTP)...)
		if (code == 0) != ok {
			t.Fatalf("keys %v: exit code %d: %s", args, code, out)
		}
		return out
	}
	fingerprint := func(out string, row int) string { return strings.Fields(strings.Split(out, "\n")[1+row])[0] }
	first := fingerprint(awaitKeys(h, func(string) bool { return true }), 0)
	added := harness.ReadFile(t, next)
	if out := keys(false, "use", gossip.FingerprintOf(must.Get(gossip.ReadKeyFile(next))(t)[0]).String()); !strings.Contains(out, "no key has a fingerprint") {
		t.Errorf("using a key that no member has says %s", out)
	}
	for _, path := range []string{edsFile, upstreamFile} {
		must.NoError(t, os.WriteFile(path, append(slices.Clone(old), added...), 0o600))
	}
	second := gossip.FingerprintOf(must.Get(gossip.ReadKeyFile(next))(t)[0]).String()
	awaitKeys(h, func(list string) bool { return strings.Count(list, second) == 3 }) // and which member has it
	if out := keys(false, "remove", first); !strings.Contains(out, "2 of 2 members encrypt with key") {
		t.Errorf("removing a key in use says %s", out)
	}
	keys(true, "use", second[:6], "--actor", "ann")
	if code, out := harness.Rollcall(t, "audit", "--server", h.Addresses.HTTP); code != 0 || !regexp.MustCompile(`key used .*key `+second+` .* ann`).MatchString(out) {
		t.Errorf("the audit does not say who used which key, exit code %d:\n%s", code, out)
	}
	if out := keys(true, "remove", first); strings.Contains(out, first) {
		t.Errorf("the old key is still there: %s", out)
	}
	h.AwaitListed(u)
	after := h.AddUpstream("--gossip-key-file", upstreamFile) // in the order of the file
	h.AwaitUpstreams(u, after)
	h.AssertNoFailures(load)
	if n := must.Get(h.Admin.MembershipChanges(harness.Context(t), localfleet.Backend))(t); n != 2 {
		t.Errorf("the hosts of envoy changed %d times, want 2: a member was lost meanwhile", n)
	}
	for _, path := range []string{edsFile, upstreamFile} {
		if b, err := os.ReadFile(path); err != nil || strings.Contains(string(b), strings.TrimSpace(string(old))) {
			t.Errorf("%s still has the old key (%v)", filepath.Base(path), err)
		}
	}
}

// An attacker has a leaked key and joins with it. The attacker receives no new key, does not block
// a rotation that names its member, and does not stay in service, although it answers probes.
func TestAHolderOfALeakedKeyIsLockedOutByARotation(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	s, next := newSecrets(t), must.Get(gossip.NewKey())(t)
	file := filepath.Join(s.dir, "gossip.key")
	h.AddEDS(s.member()...)
	own := uuid.New()
	answers := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set(words.IDHeader, own.String()) }))
	t.Cleanup(answers.Close)
	endpoint := netip.MustParseAddrPort(answers.Listener.Addr().String())
	thief := must.Get(gossip.Start(gossip.Options{
		Member: words.Member{
			ID: own, Role: words.RoleUpstream, Started: time.Now(), Version: words.FormatVersion, Service: h.Service, Probe: words.Probe{Kind: words.ProbeHTTP, Path: "/"},
			Endpoint: words.Endpoint{Addr: endpoint, Weight: 1, Health: words.Healthy},
		},
		Fleet: h.Pool, Bind: netip.MustParseAddrPort("127.0.0.1:0"), Keys: [][]byte{s.raw}, Seeds: []string{h.Addresses.Gossip}, Logger: slog.New(slog.DiscardHandler),
	}))(t)
	t.Cleanup(func() { _ = thief.Close() })
	id := thief.Self().ID.String()
	keys := func(code int, args ...string) string {
		t.Helper()
		got, out := harness.Rollcall(t, append(append([]string{"keys"}, args...), "--server", "http://"+h.Addresses.HTTP)...)
		if got != code {
			t.Fatalf("keys %v: exit code %d, want %d: %s", args, got, code, out)
		}
		return out
	}
	awaitKeys(h, func(list string) bool { return strings.Contains(list, id) })
	honest := h.AddUpstream(s.member()...)
	served := func(ports ...uint16) {
		t.Helper()
		h.Eventually(fmt.Sprintf("served are %v", ports), func(ctx context.Context) error {
			var got map[string]struct {
				Hosts []struct {
					Port   uint16
					Served bool
				}
			}
			if err := h.API.Get(ctx, "/edsservice", &got); err != nil {
				return err
			}
			var now []uint16
			for _, host := range got[h.Service].Hosts {
				if host.Served {
					now = append(now, host.Port)
				}
			}
			if slices.Sort(now); !slices.Equal(now, ports) {
				return fmt.Errorf("served are %v", now)
			}
			return nil
		})
	}
	both := []uint16{endpoint.Port(), uint16(honest.Port)}
	slices.Sort(both)
	served(both...)
	leaked := gossip.FingerprintOf(s.raw).String()
	must.NoError(t, os.WriteFile(file, append(harness.ReadFile(t, file), next+"\n"...), 0o600))
	second := gossip.FingerprintOf(must.Get(gossip.ReadKeyFile(file))(t)[1]).String()
	awaitKeys(h, func(list string) bool { return strings.Count(list, second) == 3 }) // now two members have it
	if out := keys(4, "use", second); !strings.Contains(out, id) {
		t.Errorf("who stops the rotation is not named: %s", out)
	}
	keys(2, "use", second, "--without", id)
	keys(0, "use", second, "--without", id, "--yes")
	keys(0, "remove", leaked, "--without", id, "--yes")
	h.Eventually("it is gone", func(ctx context.Context) error {
		var got struct {
			Members []struct{ ID, Liveness string }
		}
		if err := h.API.Get(ctx, "/members", &got); err != nil {
			return err
		}
		for _, m := range got.Members {
			if m.ID == id && m.Liveness == string(words.Alive) {
				return fmt.Errorf("it is %s", m.Liveness)
			}
		}
		return nil
	})
	awaitKeys(h, func(list string) bool { return !strings.Contains(list, leaked) && !strings.Contains(list, id) })
	served(uint16(honest.Port))
}
