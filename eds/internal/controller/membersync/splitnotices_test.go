package membersync

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/splitnotice"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

func TestUpstreamIsToldWhatTheSplitMeansForItWheneverThatChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			mu      sync.Mutex
			sent    = make(map[uint16]string) // The kind of each notice, by the member's port.
			sendErr error
		)
		n := splitNotices{latest: latest.New[*registry.Snapshot](), send: func(m *fleet.Member, r fleet.Receipt) error {
			mu.Lock()
			defer mu.Unlock()
			notice, _ := splitnotice.FromReceipt(r)
			switch port := m.Endpoint.Addr.Port(); {
			case sendErr != nil:
			case strings.HasPrefix(notice.Needed, "95 % of the requests to myservice would fail"):
				sent[port] += "needed"
			case strings.HasPrefix(notice.NoShare, "version=2 gets 0 %"):
				sent[port] += "no share"
			case notice == splitnotice.Notice{}:
				sent[port] += "withdrawn"
			default:
				sent[port] += r.Behind
			}
			return sendErr
		}}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go n.run(ctx)
		decide := func(canaryShare split.Share, members ...*fleet.Member) {
			fleet.SortMembers(members)
			snap, _ := registry.New(registry.Options{}).Decide(registry.Input{
				Now: time.Now(), Settled: true, Members: members,
				Overrides: []override.Override{{Service: "myservice", Endpoint: override.SplitKey, Split: &split.Split{
					Tag: "version", Groups: []split.Group{{Value: "2", Share: canaryShare}, {Rest: true, Share: split.Whole - canaryShare}},
				}}},
			})
			n.latest.Put(snap)
		}
		expect := func(when string, nextErr error, want map[uint16]string) {
			t.Helper()
			time.Sleep(2 * noticeRetryDelay)
			mu.Lock()
			defer mu.Unlock()
			if !maps.Equal(sent, want) {
				t.Errorf("%s: sent %v, want %v", when, sent, want)
			}
			clear(sent)
			sendErr = nextErr
		}
		first, second, canary, container := new(backend(1)), new(backend(2)), new(backend(3)), new(backend(4))
		canary.Endpoint.Tags = map[string]string{"version": "2"}
		container.Endpoint.Tags, container.Registered.By = canary.Endpoint.Tags, "agent"

		decide(0, first, second, canary, container)
		expect("at 0%", nil, map[uint16]string{3: "no share"})
		decide(0, first, second, canary)
		expect("without a change", nil, nil)
		decide(5_000, first, second, canary, container)
		expect("at 5%", errors.New("unreachable"), map[uint16]string{3: "withdrawn"})
		decide(5_000, second, canary, container)
		expect("while sends fail", nil, nil)
		expect("once they succeed", nil, map[uint16]string{2: "needed"})
		decide(5_000, first, second, canary, container)
		expect("after the return of the other", nil, map[uint16]string{2: "withdrawn"})
	})
}

func TestNoticeGoesOnlyToALiveMemberThatTheSplitKeepsOutAndOnlyFromASettledServer(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(in *registry.Input, canary *fleet.Member)
		want   int
	}{
		"the canary has no share":    {func(*registry.Input, *fleet.Member) {}, 1},
		"the server is starting":     {func(in *registry.Input, _ *fleet.Member) { in.Settled = false }, 0},
		"the canary is unhealthy":    {func(_ *registry.Input, m *fleet.Member) { m.Endpoint.Health = fleet.Unhealthy }, 0},
		"gossip has lost the canary": {func(_ *registry.Input, m *fleet.Member) { m.Liveness = fleet.Dead }, 0},
		"the canary is only listed": {func(in *registry.Input, m *fleet.Member) {
			list := override.Override{Service: m.Service, Mode: override.Merge, Endpoints: []override.Endpoint{{Endpoint: m.Endpoint}}}
			in.Members, in.Overrides = in.Members[:2], append([]override.Override{list}, in.Overrides...)
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				canary := new(backend(3))
				canary.Endpoint.Tags = map[string]string{"version": "2"}
				in := registry.Input{
					Now: time.Now(), Settled: true, Members: []*fleet.Member{new(backend(1)), new(backend(2)), canary},
					Evidence: map[probe.Key]probe.Evidence{probe.KeyOf(canary): {Verdict: probe.Good, Probed: true, Verified: true}},
					Overrides: []override.Override{{Service: canary.Service, Endpoint: override.SplitKey, Split: &split.Split{
						Tag: "version", Groups: []split.Group{{Value: "2"}, {Rest: true, Share: split.Whole}},
					}}},
				}
				tt.change(&in, canary)
				snap, _ := registry.New(registry.Options{}).Decide(in)
				var sent atomic.Int32
				n := splitNotices{latest: latest.New[*registry.Snapshot](), send: func(*fleet.Member, fleet.Receipt) error {
					sent.Add(1)
					return nil
				}}
				n.latest.Put(snap)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				n.run(ctx)
				if got := int(sent.Load()); got != tt.want {
					t.Errorf("%d notices were sent, want %d", got, tt.want)
				}
			})
		})
	}
}
