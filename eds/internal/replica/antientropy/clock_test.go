package antientropy

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

const year = 365 * 24 * time.Hour

func (s *server) now() time.Time { return time.Now().Add(time.Duration(s.ahead.Load())) }

// sameTime reports whether the clocks of all servers are that close to the clock of s.
func (w *cluster) sameTime(s *server, within time.Duration) bool {
	return !slices.ContainsFunc(w.servers, func(other *server) bool { return other.now().Sub(s.now()).Abs() > within })
}

// drain has a server take an endpoint out, whether or not it is.
func (s *server) drain(t *testing.T, host, reason string) {
	t.Helper()
	_, _, err := s.Edit(override.Edit{Key: override.Key{Service: "web", Endpoint: host}, Reason: reason, Change: func(override.Override, bool) (override.Override, error) {
		return override.Override{State: override.Drain}, nil
	}})
	if err != nil {
		t.Fatal(err)
	}
}

// has fails the test unless all servers have these overrides in force: reasons by endpoint.
func (w *cluster) has(when string, want map[string]string) {
	w.t.Helper()
	for i, s := range w.servers {
		got := make(map[string]string)
		list, _ := s.Active()
		for _, o := range list {
			got[o.Endpoint] = o.Reason
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			w.t.Errorf("%s server %d has %v, want %v", when, i, got, want)
		}
	}
}

// The clock of one server is wrong for ten seconds. What is written at it counts at all servers, and what
// is written later at any server replaces it.
func TestWrongClockLosesNoOverride(t *testing.T) {
	const known, fresh, revoked = "10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"
	for _, servers := range []int{2, 3} {
		for _, ahead := range []time.Duration{25 * time.Hour, 10 * year, -25 * time.Hour, -10 * year} {
			t.Run(fmt.Sprint(servers, " servers, ", ahead), func(t *testing.T) {
				withCluster(t, servers, func(w *cluster) {
					wrong, right := w.servers[0], w.servers[1]
					w.meet(true)
					right.drain(t, known, "before")
					wrong.drain(t, revoked, "before")
					time.Sleep(time.Second)
					wrong.ahead.Store(int64(ahead))
					right.drain(t, known, "meanwhile")
					if _, _, err := right.Revoke(override.Key{Service: "web", Endpoint: revoked}, "", "", nil); err != nil {
						t.Fatal(err)
					}
					time.Sleep(5 * time.Second)
					wrong.drain(t, known, "later")
					wrong.drain(t, fresh, "by a wrong clock")
					time.Sleep(5 * time.Second)
					w.has("with a wrong clock", map[string]string{known: "later", fresh: "by a wrong clock"})
					wrong.ahead.Store(0)
					time.Sleep(5 * time.Second)
					w.has("with the right time", map[string]string{known: "later", fresh: "by a wrong clock"})
					for i, s := range w.servers {
						said := fmt.Sprint("by server ", i)
						s.drain(t, known, said)
						s.drain(t, fmt.Sprintf("10.0.1.%d:80", i), said)
						time.Sleep(time.Second)
						list, _ := s.Active()
						for _, o := range list {
							if off := time.Until(time.UnixMilli(o.Stamp.Wall)); ahead > 0 && off > 24*time.Hour {
								t.Errorf("%s is stamped %s ahead", o.Name(), off)
							}
						}
						want := map[string]string{known: said, fresh: "by a wrong clock"}
						for j := range i + 1 {
							want[fmt.Sprintf("10.0.1.%d:80", j)] = fmt.Sprint("by server ", j)
						}
						w.has("after that", want)
					}
				})
			})
		}
	}
}
