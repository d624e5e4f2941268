package resources

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// If a client has acknowledged the push with a service's latest change, or a later push, it must have the current
// content, and no other content may be in flight. Drain confirmations depend on this. The test tries random orders of
// changes, responses, ACKs and NACKs over both protocols.
func TestClientIsNeverRecordedAsUpToDateWhileItHasStaleEndpoints(t *testing.T) {
	names := []string{"a", "b", "c"}
	answered := 0
	rapid.Check(t, func(t *rapid.T) {
		full := rapid.Bool().Draw(t, "sotw")
		c := NewCache(until(0), nil)
		account, _ := ledger.New(1, len(names)).Open(ledger.TransportADS, "", time.Now())
		a := &account.Acks
		w := NewWatcher(a)
		w.Names = NamesOf([]string{"a", "b"})
		a.Subscribe([]string{"a", "b"})
		queued := false
		notify := func() { queued = true }
		c.Watch(w, WatchRequest{Add: []string{"a", "b"}, MustRespond: full}, notify)

		changed := map[string]uint64{}           // Sequence number of each service's latest change.
		client := map[string]string{}            // Accepted version of each service.
		inFlight := map[string]ledger.Response{} // At most one response, as in go-control-plane.
		nonces := 0
		content := func(name string) string { return c.current(name).Version() }
		isCurrent := func(name, version string) bool { // A version that includes the leaving endpoints is current too.
			for _, a := range c.current(name).derived {
				if a.Version() == version {
					return true
				}
			}
			return version == content(name)
		}
		t.Repeat(map[string]func(*rapid.T){
			"change": func(t *rapid.T) {
				name := rapid.SampledFrom(names).Draw(t, "name")
				before := c.seq
				a := mustEncode(name, rapid.SampledFrom([]string{hostA, hostB}).Draw(t, "host"))
				if rapid.Bool().Draw(t, "leaves") {
					a.leaving = []departure{{Endpoint: *host(hostC), seq: c.seq + 1}}
				}
				announce(c, true, []*resource{a}, nil)
				_ = a.Encode() // This simulates sending the assignment to another client.
				if c.seq != before {
					changed[name] = c.seq
				}
			},
			"left": func(t *rapid.T) {
				name := rapid.SampledFrom(names).Draw(t, "name")
				now := c.current(name)
				if len(now.leaving) == 0 {
					t.Skip("no endpoint is leaving")
				}
				announce(c, true, []*resource{{Assignment: now.Assignment, gone: now.leaving}}, nil)
				changed[name] = c.seq
			},
			"vanish": func(t *rapid.T) {
				name := rapid.SampledFrom(names).Draw(t, "name")
				before := content(name)
				announce(c, true, nil, []string{name})
				if content(name) != before {
					changed[name] = c.seq
				}
			},
			"send": func(t *rapid.T) {
				if !queued {
					t.Skip("nothing to send")
				}
				queued = false
				nonces++
				s := c.Collect(w, full).LedgerEntry(fmt.Sprint(nonces))
				a.RecordSent(s, full)
				inFlight[s.Nonce] = s
			},
			"answer": func(t *rapid.T) {
				if len(inFlight) == 0 {
					t.Skip("nothing to answer")
				}
				s := inFlight[slices.Collect(maps.Keys(inFlight))[0]]
				delete(inFlight, s.Nonce)
				if rapid.Bool().Draw(t, "accept") {
					for _, i := range s.Items {
						client[i.Name] = i.Version
						answered++
					}
					if full {
						a.AckVersion(s.Nonce, s.Version)
					} else {
						a.Ack(s.Nonce)
					}
				} else {
					a.Nack(s.Nonce, "no", time.Time{})
				}
				c.Watch(w, WatchRequest{DiscardsQueued: full}, notify)
			},
			"": func(t *rapid.T) {
				for _, name := range names {
					seq := a.AckedSeq(name)
					if seq == 0 || seq < changed[name] {
						continue
					}
					if !isCurrent(name, client[name]) {
						t.Fatalf("%s: acknowledged as of %d, changed at %d, but the client holds %s, not %s",
							name, seq, changed[name], client[name], content(name))
					}
					for _, p := range inFlight {
						for _, i := range p.Items {
							if i.Name == name && !isCurrent(i.Name, i.Version) {
								t.Fatalf("%s is recorded as acknowledged, but the outdated version %s is in flight",
									name, i.Version)
							}
						}
					}
				}
			},
		})
	})
	if answered == 0 {
		t.Error("no run accepted a response, want at least one")
	}
}

func mustEncode(name string, addrs ...string) *resource {
	return &resource{Assignment: assignment.New(name, assignment.WrapEndpoints(service(name, addrs...).Endpoints), nil)}
}
