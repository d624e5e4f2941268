package discovery

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// writeGossipKey writes a new gossip key to a file and returns its name.
func writeGossipKey(h *harness.Fleet, name string) string {
	h.T.Helper()
	out, err := exec.CommandContext(h.T.Context(), harness.Binary, "keygen", "gossip").Output()
	if err != nil {
		h.T.Fatal(err)
	}
	file := filepath.Join(h.Dir, name)
	if err := os.WriteFile(file, out, 0o600); err != nil {
		h.T.Fatal(err)
	}
	return file
}

func TestWrongGossipKeyIsNotLetIn(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	ours, theirs := writeGossipKey(h, "ours"), writeGossipKey(h, "theirs")
	eds := h.AddEDS("--gossip-key-file", ours)
	outsider := h.AddUnjoinedUpstream("--gossip-key-file", theirs)
	plain := h.AddUnjoinedUpstream()
	friend := h.AddUpstream("--gossip-key-file", ours)

	h.AwaitListed(friend)
	h.AwaitLogLine(eds, "decrypt")
	h.AwaitLogLine(outsider.Process, h.Addresses.Gossip)
	h.AwaitLogLine(plain.Process, h.Addresses.Gossip)
	h.AwaitListed(friend)
}

func TestOtherFleetIsNotLetIn(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	eds := h.AddEDS("--fleet", "blue")
	outsider := h.AddUnjoinedUpstream("--fleet", "green")
	friend := h.AddUpstream("--fleet", "blue")

	h.AwaitListed(friend)
	h.AwaitLogLine(eds, "label")
	h.AwaitLogLine(outsider.Process, h.Addresses.Gossip)
	h.AwaitListed(friend)
}

func TestUpstreamServesWithoutItsSeedAndJoinsItLater(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	u := h.AddUpstream()
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	h.AwaitUpstreams(u)
}

func TestOneOfSeveralSeedsIsEnough(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	away := localfleet.LoopbackAddr(harness.FreePort(t))
	h.AddEDS()
	u := h.AddUpstream("--join", away+","+h.Addresses.Gossip, "--join", away)
	h.AwaitListed(u)
}

func TestUpstreamsFindEachOtherThroughAnyMember(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	port := harness.FreePort(t)
	first := h.AddUpstream("--gossip", localfleet.LoopbackAddr(port))
	h.AddEDS("--join", localfleet.LoopbackAddr(port))
	h.AwaitListed(first)
}

// garbage is a member with invalid metadata.
type garbage struct{}

func (garbage) NodeMeta(int) []byte { return []byte("\xff\x00 not metadata") }

func (garbage) NotifyMsg([]byte) {}

func (garbage) GetBroadcasts(int, int) [][]byte { return nil }

func (garbage) LocalState(bool) []byte { return nil }

func (garbage) MergeRemoteState([]byte, bool) {}

func TestMemberWithGarbageMetadataIsQuarantined(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	eds := h.AddEDS("--fleet", "quarantine")
	good := h.AddUpstream("--fleet", "quarantine")

	port := harness.FreePort(t)
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Label = "garbage-member", "quarantine"
	conf.BindAddr, conf.BindPort, conf.AdvertisePort = "127.0.0.1", port, port
	conf.Delegate, conf.Logger = garbage{}, log.New(io.Discard, "", 0)
	pool := must.Get(memberlist.Create(conf))(t)
	t.Cleanup(func() { _ = pool.Shutdown() })
	must.Get(pool.Join([]string{h.Addresses.Gossip}))(t)

	h.Eventually("the member is shown with a reason", func(ctx context.Context) error {
		var got struct {
			Members []map[string]any `json:"members"`
		}
		if err := h.API.Get(ctx, "/members", &got); err != nil {
			return err
		}
		for _, m := range got.Members {
			if s, _ := m["quarantine"].(string); s != "" && strings.Contains(fmt.Sprint(m), strconv.Itoa(port)) {
				return nil
			}
		}
		return fmt.Errorf("no quarantined member on port %d in %v", port, got.Members)
	})
	h.AwaitLogLine(eds, "quarantine")
	h.AwaitListed(good)
}

func TestTwoEDSServersServeTheSameVersion(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	second := harness.FreeAddresses(t)
	p := must.Get(h.StartEDSAt(second, "--join", h.Addresses.Gossip))(t)
	other := localfleet.NewAPI(second.HTTP)
	if err := p.Await(harness.Context(t), other.Ready); err != nil {
		t.Fatal(err)
	}
	a, b := h.AddUpstream("--az", "zone-a", "--weight", "7"), h.AddUpstream("--canary", "--tag", "track=blue")
	h.AwaitListed(a, b)

	discover := func(ctx context.Context, api *localfleet.API) (string, error) {
		return api.Expect(ctx, http.StatusOK, http.MethodPost, "/v3/discovery:endpoints",
			`{"node":{"id":"test"},"resource_names":["`+h.Service+`"]}`)
	}
	h.Eventually("equal answers", func(ctx context.Context) error {
		one, err := discover(ctx, h.API)
		if err != nil {
			return err
		}
		two, err := discover(ctx, other)
		if err != nil {
			return err
		}
		if one != two || (!strings.Contains(one, "version_info") && !strings.Contains(one, "versionInfo")) {
			return fmt.Errorf("answers differ:\n%s\n%s", one, two)
		}
		for _, u := range []*localfleet.Upstream{a, b} {
			if !strings.Contains(one, u.ID) {
				return fmt.Errorf("%s is not in %s", u.ID, one)
			}
		}
		return nil
	})
}
