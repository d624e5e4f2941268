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

// A client that acknowledged a sequence number not older than the latest change of a
// service must have the current content, with nothing else on its way: receipts for a
// drained endpoint depend on it. Any order of changes, of messages
// read, accepted and rejected is tried, for both protocols.
func TestAcknowledgedSequenceIsNeverAheadOfTheClient(t *testing.T) {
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

		changed := map[string]uint64{}           // name → seq of its latest change
		client := map[string]string{}            // what it holds
		onItsWay := map[string]ledger.Response{} // at most one, as go-control-plane has it
		nonces := 0
		content := func(name string) string { return c.current(name).Version() }
		is := func(name, version string) bool { // the current content, or that with the leaving endpoints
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
				_ = a.Encode() // as if another client had been sent it
				if c.seq != before {
					changed[name] = c.seq
				}
			},
			"left": func(t *rapid.T) {
				name := rapid.SampledFrom(names).Draw(t, "name")
				now := c.current(name)
				if len(now.leaving) == 0 {
					t.Skip("nothing leaves")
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
				onItsWay[s.Nonce] = s
			},
			"answer": func(t *rapid.T) {
				if len(onItsWay) == 0 {
					t.Skip("nothing to answer")
				}
				s := onItsWay[slices.Collect(maps.Keys(onItsWay))[0]]
				delete(onItsWay, s.Nonce)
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
					if !is(name, client[name]) {
						t.Fatalf("%s: acknowledged as of %d, changed at %d, but the client holds %s, not %s",
							name, seq, changed[name], client[name], content(name))
					}
					for _, p := range onItsWay {
						for _, i := range p.Items {
							if i.Name == name && !is(i.Name, i.Version) {
								t.Fatalf("%s: acknowledged, but %s is on its way", name, i.Version)
							}
						}
					}
				}
			},
		})
	})
	if answered == 0 {
		t.Error("nothing was ever answered")
	}
}

func mustEncode(name string, addrs ...string) *resource {
	return &resource{Assignment: assignment.New(name, assignment.WrapEndpoints(service(name, addrs...).Endpoints), nil)}
}
