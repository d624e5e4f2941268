package e2e

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// key writes a new gossip key to a file and returns its name.
func (h *harness) key(name string) string {
	h.t.Helper()
	out, err := exec.CommandContext(h.t.Context(), binary, "keygen", "gossip").Output()
	if err != nil {
		h.t.Fatal(err)
	}
	file := filepath.Join(h.Dir, name)
	if err := os.WriteFile(file, out, 0o600); err != nil {
		h.t.Fatal(err)
	}
	return file
}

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

func TestWrongGossipKeyIsNotLetIn(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	ours, theirs := h.key("ours"), h.key("theirs")
	eds := h.eds("--gossip-key-file", ours)
	outsider := h.unjoinedUpstream("--gossip-key-file", theirs)
	plain := h.unjoinedUpstream()
	friend := h.upstream("--gossip-key-file", ours)

	h.awaitListed(friend)
	h.awaitLogLine(eds, "decrypt")
	h.awaitLogLine(outsider.Process, h.Addresses.Gossip)
	h.awaitLogLine(plain.Process, h.Addresses.Gossip)
	h.awaitListed(friend)
}

func TestOtherFleetIsNotLetIn(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	eds := h.eds("--fleet", "blue")
	outsider := h.unjoinedUpstream("--fleet", "green")
	friend := h.upstream("--fleet", "blue")

	h.awaitListed(friend)
	h.awaitLogLine(eds, "label")
	h.awaitLogLine(outsider.Process, h.Addresses.Gossip)
	h.awaitListed(friend)
}

func TestUpstreamServesWithoutItsSeedAndJoinsItLater(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	u := h.upstream()
	h.eds()
	h.envoy(envoy.GRPC)
	h.awaitUpstreams(u)
}

func TestOneOfSeveralSeedsIsEnough(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	away := localfleet.LoopbackAddr(mustFunc(localfleet.FreePort())(t))
	h.eds()
	u := h.upstream("--join", away+","+h.Addresses.Gossip, "--join", away)
	h.awaitListed(u)
}

func TestUpstreamsFindEachOtherThroughAnyMember(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	port := mustFunc(localfleet.FreePort())(t)
	first := h.upstream("--gossip", localfleet.LoopbackAddr(port))
	h.eds("--join", localfleet.LoopbackAddr(port))
	h.awaitListed(first)
}

// garbage is a member with invalid metadata.
type garbage struct{}

func (garbage) NodeMeta(int) []byte             { return []byte("\xff\x00 not metadata") }
func (garbage) NotifyMsg([]byte)                {}
func (garbage) GetBroadcasts(int, int) [][]byte { return nil }
func (garbage) LocalState(bool) []byte          { return nil }
func (garbage) MergeRemoteState([]byte, bool)   {}

func TestMemberWithGarbageMetadataIsQuarantined(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	eds := h.eds("--fleet", "quarantine")
	good := h.upstream("--fleet", "quarantine")

	port := mustFunc(localfleet.FreePort())(t)
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Label = "garbage-member", "quarantine"
	conf.BindAddr, conf.BindPort, conf.AdvertisePort = "127.0.0.1", port, port
	conf.Delegate, conf.Logger = garbage{}, log.New(io.Discard, "", 0)
	pool := mustFunc(memberlist.Create(conf))(t)
	t.Cleanup(func() { _ = pool.Shutdown() })
	mustFunc(pool.Join([]string{h.Addresses.Gossip}))(t)

	h.eventually("the member is shown with a reason", func(ctx context.Context) error {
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
	h.awaitLogLine(eds, "quarantine")
	h.awaitListed(good)
}

func TestTwoEDSServersServeTheSameVersion(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	second := mustFunc(localfleet.FreeAddresses())(t)
	p := mustFunc(h.StartEDSAt(second, "--join", h.Addresses.Gossip))(t)
	other := localfleet.NewAPI(second.HTTP)
	if err := p.Await(testContext(t, waitTimeout), other.Ready); err != nil {
		t.Fatal(err)
	}
	a, b := h.upstream("--az", "zone-a", "--weight", "7"), h.upstream("--canary", "--tag", "track=blue")
	h.awaitListed(a, b)

	discover := func(ctx context.Context, api *localfleet.API) (string, error) {
		return api.Expect(ctx, http.StatusOK, http.MethodPost, "/v3/discovery:endpoints",
			`{"node":{"id":"test"},"resource_names":["`+h.Service+`"]}`)
	}
	h.eventually("equal answers", func(ctx context.Context) error {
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
