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

// walk is a client to which things happen in a random order.
type walk struct {
	*envoy
	t      *testing.T
	s      *Server
	r      *rand.Rand
	policy atomic.Pointer[staticPolicy]

	exist, allowed, rejected []string // services
}

var walked = []string{routing.ClusterURL, routing.RoutesURL}

func (w *walk) some() []string {
	all := []string{"a", "b", "c", "d", "e", "f"}
	return slices.DeleteFunc(all, func(string) bool { return w.r.IntN(3) == 0 })
}

func (w *walk) update() {
	w.exist = w.some()
	updates(w.s, w.exist...)
}

func (w *walk) allow() {
	list := w.some()
	w.allowed = list
	w.policy.Store(&staticPolicy{func(_, service string) bool { return slices.Contains(list, service) }})
	w.s.feed.policyChanged.Set() // as readers do
}

// reply answers the response of a type, and reports whether there was one.
func (w *walk) reply(typeURL string) bool {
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

// reconnect has the client open another stream, with what it has.
func (w *walk) reconnect(delta bool) {
	before := w.envoy
	w.s.feed.removeSubscriber(before.configSubscriber)
	w.envoy = follows(w.s)
	for _, typeURL := range walked {
		has, i := before.subscriptionFor(typeURL).accepted, w.subscriptionFor(typeURL)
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
		w.watch(typeURL)
	}
}

func (w *walk) step() {
	switch typeURL := walked[w.r.IntN(len(walked))]; w.r.IntN(9) {
	case 0:
		w.allow()
	case 1, 2:
		w.update()
	case 3:
		time.Sleep(time.Duration(w.r.IntN(3000)) * time.Millisecond)
	case 4:
		w.watch(typeURL)                                        // asks again
		w.s.RouteAckStatus(fleet.Route{Host: "a", Prefix: "/"}) // which is computed once for each state
	case 5:
		if len(w.rejected) == 0 { // another server would not know what it rejects
			w.reconnect(w.r.IntN(2) == 0)
		}
	default:
		w.reply(typeURL)
	}
	synctest.Wait()
}

// ends checks what the client has once there is nothing more to send.
func (w *walk) ends() {
	for quiet := 0; quiet < 3; time.Sleep(maxRouteDelay) {
		if quiet++; w.reply(walked[0]) || w.reply(walked[1]) {
			quiet = 0
		}
	}
	want := slices.DeleteFunc(slices.Clone(w.exist), func(name string) bool {
		return !slices.Contains(w.allowed, name) || slices.Contains(w.rejected, name)
	})
	for _, typeURL := range walked {
		var has []string
		for _, r := range w.subscriptionFor(typeURL).accepted.Resources {
			if typeURL == routing.ClusterURL || !slices.Contains(w.rejected, r.Name) { // sent before the cluster was rejected
				has = append(has, r.Name)
			}
		}
		if !slices.Equal(has, want) {
			w.t.Errorf("it has %q of %s, want %q", has, typeURL, want)
		}
	}
	for _, name := range want {
		if st := w.s.RouteAckStatus(fleet.Route{Host: name, Prefix: "/"}); st.NumAcked != 1 || st.Total != 1 {
			w.t.Errorf("%d of %d clients have the route to %s", st.NumAcked, st.Total, name)
		}
	}
}

// Services and the policy change; the client rejects, is late, asks again or reconnects.
func TestClientEndsWithAllThatItMayReadAndAccepts(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
			w := &walk{t: t, s: s, r: rand.New(rand.NewPCG(seed, 0))}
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
			if w.ends(); t.Failed() {
				t.Fatalf("with seed %d", seed)
			}
		})
	}
}
