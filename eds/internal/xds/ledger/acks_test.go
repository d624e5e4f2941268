package ledger

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// testMaxNames is the limit on resource names per client in these tests.
const testMaxNames = 1000

// apply plays one step of a script on acks:
//
//	sub a b        subscribe            push 2 n a@v1 b@v2   sent as of seq 2 under nonce n
//	unsub a        unsubscribe          next 2 n a@v1        the same, replacing what is pending
//	ack n          ACK                  hold 2 a@v1          the client came with this
//	ackv n v1      ACK of a version     poll v1 2 a@v2       polled with v1, answered with a@v2
//	nack n         NACK
func apply(t *testing.T, a *Acks, step string) {
	t.Helper()
	f := strings.Fields(step)
	switch f[0] {
	case "sub":
		a.Subscribe(f[1:])
	case "unsub":
		a.Unsubscribe(f[1:])
	case "ack":
		a.Ack(f[1])
	case "ackv":
		a.AckVersion(f[1], f[2])
	case "nack":
		a.Nack(f[1], "because", time.Now())
	case "push", "next":
		a.RecordSent(response(t, f[2], f[1], f[3:]), f[0] == "next")
	case "hold":
		r := response(t, "", f[1], f[2:])
		a.MarkCurrent(r.Seq, r.Items)
	case "poll":
		current := response(t, "", f[2], f[3:])
		a.AckPoll(f[1], current)
		a.RecordPollResponse(f[1], current)
	default:
		t.Fatalf("no such step: %q", step)
	}
}

// response builds a Response whose version is the versions of its items, joined with "+".
func response(t *testing.T, nonce, seq string, items []string) Response {
	s := Response{Nonce: nonce}
	if _, err := fmt.Sscan(seq, &s.Seq); err != nil {
		t.Fatal(err)
	}
	var versions []string
	for _, i := range items {
		name, version, _ := strings.Cut(i, "@")
		s.Items = append(s.Items, Item{Name: name, Version: version})
		versions = append(versions, version)
	}
	s.Version = strings.Join(versions, "+")
	return s
}

func TestSentAndAcknowledgedVersionsAreTrackedPerService(t *testing.T) {
	cases := []struct {
		name  string
		steps []string
		want  string // The format is "name sent/acked/seq".
	}{
		{"subscribed", []string{"sub a b"}, "a //0, b //0"},
		{"sent is not acknowledged", []string{"sub a", "push 2 1 a@x"}, "a x//0"},
		{"acknowledged", []string{"sub a", "push 2 1 a@x", "ack 1"}, "a x/x/2"},
		{"no nonce", []string{"sub a", "push 2 1 a@x", "ack -"}, "a x//0"},
		{"rejected", []string{"sub a", "push 2 1 a@x", "nack 1"}, "a x//0"},
		{"rejected, then the nonce again", []string{"sub a", "push 2 1 a@x", "nack 1", "ack 1"}, "a x//0"},
		{"rejected, then the next one accepted", []string{"sub a", "push 2 1 a@x", "nack 1", "push 3 2 a@y", "ack 2"}, "a y/y/3"},
		{"rejected after one was accepted", []string{"sub a", "push 2 1 a@x", "ack 1", "push 3 2 a@y", "nack 2"}, "a y/x/2"},
		{"delta: answered out of order", []string{"sub a b", "push 2 1 a@x", "push 3 2 b@y", "ack 2"}, "a x//0, b y/y/3"},
		{"delta: the older answer comes last", []string{"sub a", "push 2 1 a@x", "push 3 2 a@y", "ack 2", "ack 1"}, "a y/y/3"},
		{"sotw: an older nonce is stale", []string{"sub a", "next 2 1 a@x", "next 3 2 a@y", "ackv 1 x"}, "a y//0"},
		{"sotw: the nonce without the version", []string{"sub a", "next 2 1 a@x", "ackv 1 w"}, "a x//0"},
		{"sotw: nonce and version", []string{"sub a", "next 2 1 a@x", "ackv 1 x"}, "a x/x/2"},
		{"reverted content is a new push", []string{"sub a", "push 2 1 a@x", "ack 1", "push 3 2 a@y", "push 4 3 a@x", "ack 3"}, "a x/x/4"},
		{"unsubscribed", []string{"sub a b", "push 2 1 a@x b@y", "unsub a", "ack 1"}, "b y/y/2"},
		{"resubscribing resets the state", []string{"sub a", "push 2 1 a@x", "ack 1", "unsub a", "sub a"}, "a //0"},
		{"resubscribed before the ACK", []string{"sub a", "push 2 1 a@x", "unsub a", "sub a"}, "a //0"},
		{"wildcard: sent without being asked for", []string{"push 2 1 a@x", "ack 1"}, "a x/x/2"},
		{"initial version is current", []string{"sub a b", "hold 5 a@x"}, "a x/x/5, b //0"},
		{"client's version becomes current after a push", []string{"sub a b", "push 2 1 a@w", "hold 5 a@x"}, "a x/x/5, b //0"},

		{"poll: first", []string{"sub a", "poll - 2 a@x"}, "a x//0"},
		{"poll: carries the last response's version", []string{"poll - 2 a@x", "poll x 3 a@y"}, "a y/x/2"},
		{"poll: carries the current version", []string{"poll - 2 a@x", "poll x 9 a@x"}, "a x/x/9"},
		{"poll: response lost or rejected", []string{"poll - 2 a@x", "poll x 3 a@y", "poll x 4 a@y"}, "a y/x/2"},
		{"poll: eventually accepted", []string{"poll - 2 a@x", "poll x 3 a@y", "poll x 4 a@z", "poll z 4 a@z"}, "a z/z/4"},
		{"poll: skipped a response", []string{"poll - 2 a@x", "poll x 3 a@y", "poll x 4 a@z", "poll y 5 a@z"}, "a z//0"},
		{"poll: another server's version", []string{"poll - 2 a@x", "poll x 3 a@y", "poll w 4 a@y"}, "a y//0"},
		{"poll: current version from another server", []string{"sub a", "poll x 2 a@x"}, "a x/x/2"},
		{"poll: restarted", []string{"poll - 2 a@x", "poll x 3 a@x", "poll - 4 a@x"}, "a x//0"},
		{"poll: two names", []string{"poll - 2 a@x b@y", "poll x+y 3 a@x b@z"}, "a x/x/2, b z/y/2"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			a := Acks{maxNames: testMaxNames}
			for _, step := range c.steps {
				apply(t, &a, step)
			}
			services, _, _ := a.snapshot()
			var got []string
			for _, s := range services {
				got = append(got, fmt.Sprintf("%s %s/%s/%d", s.Name, s.Sent, s.Acked, s.AckedSeq))
			}
			if have := strings.Join(got, ", "); have != c.want {
				t.Errorf("after %q:\n got %s\nwant %s", c.steps, have, c.want)
			}
		})
	}
}

func TestACKTrackingUsesLimitedMemoryPerClient(t *testing.T) {
	a := Acks{maxNames: testMaxNames}
	for i := range 10 * maxPending {
		apply(t, &a, fmt.Sprintf("push 2 %d a@x", i))
	}
	if len(a.pending) > maxPending {
		t.Errorf("%d responses wait for an ACK, want at most maxPending", len(a.pending))
	}
	for i := range testMaxNames + 10 {
		a.RecordSent(Response{Nonce: "n", Items: []Item{{Name: fmt.Sprint(i), Version: "x"}}}, true)
	}
	if len(a.entries) > testMaxNames {
		t.Errorf("%d names are tracked, want at most testMaxNames", len(a.entries))
	}
	a.Nack("n", strings.Repeat("é", MaxDetail), time.Now())
	if _, _, nack := a.snapshot(); nack == nil || len(nack.Detail) > MaxDetail {
		t.Errorf("the NACK is %+v, want a detail of at most MaxDetail bytes", nack)
	}
}

func TestClientLagIsMeasuredFromTheFirstUnacknowledgedPush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const notBehind = -1 * time.Second
		a := Acks{maxNames: testMaxNames}
		began := time.Now()
		for i, c := range []struct {
			step string // Step i runs at second i.
			want time.Duration
		}{
			{"sub a", notBehind},
			{"push 2 1 a@x", 1 * time.Second},
			{"push 3 2 a@y", 1 * time.Second},
			{"ack 1", 1 * time.Second}, // The second push is still unacknowledged.
			{"nack 2", 1 * time.Second},
			{"push 4 3 a@z", 1 * time.Second},
			{"ack 3", notBehind},
			{"push 5 4 a@x", 7 * time.Second},
			{"hold 6 a@y", notBehind},
			{"poll y 7 a@z", 9 * time.Second},
			{"poll y 7 a@z", 9 * time.Second},
			{"poll z 7 a@z", notBehind},
			{"poll - 8 a@z", 12 * time.Second},
			{"unsub a", notBehind},
		} {
			apply(t, &a, c.step)
			got := notBehind
			if services, _, _ := a.snapshot(); len(services) > 0 && !services[0].BehindSince.IsZero() {
				got = services[0].BehindSince.Sub(began)
			}
			if got != c.want {
				t.Errorf("%d %s: behind since %s, want %s", i, c.step, got, c.want)
			}
			time.Sleep(time.Second)
		}
	})
}
