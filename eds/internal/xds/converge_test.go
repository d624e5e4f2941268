package xds

import (
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// randomWalk applies random events to one client and its server.
type randomWalk struct {
	*envoy
	t      *testing.T
	s      *Server
	r      *rand.Rand
	policy atomic.Pointer[staticPolicy]

	exist, allowed, rejected []string // Service names.
}

var walkedTypes = []string{routing.ClusterURL, routing.RoutesURL}

func (w *randomWalk) randomServices() []string {
	all := []string{"a", "b", "c", "d", "e", "f"}
	return slices.DeleteFunc(all, func(string) bool { return w.r.IntN(3) == 0 })
}

func (w *randomWalk) update() {
	w.exist = w.randomServices()
	publishServices(w.s, w.exist...)
}

func (w *randomWalk) allow() {
	list := w.randomServices()
	w.allowed = list
	w.policy.Store(&staticPolicy{func(_, service string) bool { return slices.Contains(list, service) }})
	w.s.feed.policyChanged.Set() // The server sends this signal when the policy changes.
}

// reply accepts or rejects the pending response of a type, and reports whether there was one.
func (w *randomWalk) reply(typeURL string) bool {
	synctest.Wait()
	w.mu.Lock()
	got, had := w.got[typeURL]
	w.mu.Unlock()
	if had {
		bad := func(c *routing.Resource) bool { return slices.Contains(w.rejected, c.Name) }
		w.answer(w.t, typeURL, typeURL == routing.ClusterURL && slices.ContainsFunc(got.Resources, bad))
	}
	return had
}

// reconnect opens a new stream that reports the versions that the client has accepted.
func (w *randomWalk) reconnect(delta bool) {
	before := w.envoy
	w.s.feed.removeSubscriber(before.configSubscriber)
	w.envoy = newFakeEnvoy(w.s)
	for _, typeURL := range walkedTypes {
		has, i := before.subscriptionFor(typeURL).accepted, w.subscriptionFor(typeURL)
		w.mu.Lock()
		i.selection.typeURL = typeURL
		versions := map[string]string{routing.RoutesName: has.Version}
		if typeURL == routing.ClusterURL {
			clear(versions)
			for _, r := range has.Resources {
				versions[r.Name] = r.Version
			}
		}
		if delta {
			i.setInitialVersions(versions)
		} else {
			i.initialVersion = has.Version
		}
		w.mu.Unlock()
		w.watch(typeURL)
	}
}

func (w *randomWalk) step() {
	switch typeURL := walkedTypes[w.r.IntN(len(walkedTypes))]; w.r.IntN(9) {
	case 0:
		w.allow()
	case 1, 2:
		w.update()
	case 3:
		time.Sleep(time.Duration(w.r.IntN(3000)) * time.Millisecond)
	case 4:
		w.watch(typeURL)                                        // The client repeats its request.
		w.s.RouteAckStatus(fleet.Route{Host: "a", Prefix: "/"}) // This caches the status.
	case 5:
		if len(w.rejected) == 0 { // Another server would not know which clusters the client rejects.
			w.reconnect(w.r.IntN(2) == 0)
		}
	default:
		w.reply(typeURL)
	}
	synctest.Wait()
}

// expectConverged answers all remaining responses, and then checks the client's clusters and routes.
func (w *randomWalk) expectConverged() {
	for quiet := 0; quiet < 3; time.Sleep(maxRouteDelay) {
		if quiet++; w.reply(walkedTypes[0]) || w.reply(walkedTypes[1]) {
			quiet = 0
		}
	}
	want := slices.DeleteFunc(slices.Clone(w.exist), func(name string) bool {
		return !slices.Contains(w.allowed, name) || slices.Contains(w.rejected, name)
	})
	for _, typeURL := range walkedTypes {
		var has []string
		for _, r := range w.subscriptionFor(typeURL).accepted.Resources {
			// A route may have been sent before its cluster was rejected.
			if typeURL == routing.ClusterURL || !slices.Contains(w.rejected, r.Name) {
				has = append(has, r.Name)
			}
		}
		if !slices.Equal(has, want) {
			w.t.Errorf("the client has %q of type %s, want %q", has, typeURL, want)
		}
	}
	for _, name := range want {
		if st := w.s.RouteAckStatus(fleet.Route{Host: name, Prefix: "/"}); st.NumAcked != 1 || st.Total != 1 {
			w.t.Errorf("%d of %d clients have the route to %s, want 1 of 1", st.NumAcked, st.Total, name)
		}
	}
}

// The services and the policy change at random, while the client rejects responses, answers late, repeats requests and
// reconnects.
// The client must end up with every cluster and route that it may read and does not reject.
func TestClientConfigConvergesAfterRandomServiceAndAccessPolicyChanges(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
			w := &randomWalk{t: t, s: s, r: rand.New(rand.NewPCG(seed, 0))}
			if seed%2 == 0 {
				w.rejected = []string{"b", "d"}
			}
			s.feed.policy = func() Policy { return w.policy.Load() }
			w.allow()
			w.update()
			w.envoy = open()
			for range 30 {
				w.step()
			}
			if w.expectConverged(); t.Failed() {
				t.Fatalf("failed with seed %d", seed)
			}
		})
	}
}
