package xds

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// set builds a set of resources from strings of the form "name version".
func set(list ...string) routing.Set {
	resources := make([]*routing.Resource, len(list))
	for i, s := range list {
		r := new(routing.Resource)
		if _, err := fmt.Sscan(s, &r.Name, &r.Version); err != nil {
			panic(err)
		}
		resources[i] = r
	}
	return routing.SetOf(resources)
}

func listed(s routing.Set) (list []string) {
	for _, r := range s.Resources {
		list = append(list, r.Name+" "+r.Version)
	}
	return list
}

// rejectingClient rejects every response that contains certain content, as an Envoy does.
type rejectingClient struct {
	progress
	rejects   []string
	responses int
}

func none(*routing.Resource) bool { return false }

// syncTo sends responses that move the client towards want, until there is nothing more to send.
func (c *rejectingClient) syncTo(t *testing.T, want routing.Set) {
	t.Helper()
	for range 1000 {
		next, ok := c.planNext(want, none)
		if !ok {
			return
		}
		c.recordSent(next)
		c.responses++
		if slices.ContainsFunc(listed(next), func(r string) bool { return slices.Contains(c.rejects, r) }) {
			c.nack(false)
		} else {
			c.ack()
		}
	}
	t.Fatalf("the client did not converge on %q within 1000 responses, and has %q", listed(want), listed(c.accepted))
}

func (c *rejectingClient) expectAccepted(t *testing.T, want ...string) {
	t.Helper()
	if got := listed(c.accepted); !slices.Equal(got, want) {
		t.Errorf("the client has %q, want %q", got, want)
	}
}

func TestRejectedResourceDoesNotBlockOtherResources(t *testing.T) {
	c := rejectingClient{rejects: []string{"b 2", "d 1"}}
	c.syncTo(t, set("a 1", "b 1"))
	c.syncTo(t, set("a 1", "b 2", "c 1", "d 1"))
	c.expectAccepted(t, "a 1", "b 1", "c 1")
	c.syncTo(t, set("a 2", "b 2", "d 1"))
	c.expectAccepted(t, "a 2", "b 1")
	if got := c.rejectedNames(); !slices.Equal(got, []string{"b", "d"}) {
		t.Errorf("the rejected resources are %q, want b and d", got)
	}
	c.syncTo(t, set("a 2", "b 3", "d 1"))
	c.expectAccepted(t, "a 2", "b 3")
	if got := c.rejectedNames(); !slices.Equal(got, []string{"d"}) {
		t.Errorf("after b changed, the rejected resources are %q, want only d", got)
	}
}

func TestRejectedResourceIsNotResent(t *testing.T) {
	c := rejectingClient{rejects: []string{"a 1"}}
	for range 3 {
		c.syncTo(t, set("a 1"))
	}
	if c.responses != 1 {
		t.Errorf("the rejected resource was sent %d times, want 1", c.responses)
	}
}

func TestOneRejectedResourceAmongAThousandIsIsolatedInFewResponses(t *testing.T) {
	var all []string
	for i := range 1000 {
		all = append(all, fmt.Sprintf("s%03d 1", i))
	}
	c := rejectingClient{rejects: []string{"s700 1"}}
	c.syncTo(t, set(all...))
	c.expectAccepted(t, slices.Delete(slices.Clone(all), 700, 701)...)
	if c.responses > 30 {
		t.Errorf("isolating the rejected resource took %d responses, want at most 30", c.responses)
	}
	c.responses = 0
	c.syncTo(t, set(append(all, "x 1", "y 1", "z 1")...))
	if c.responses != 1 {
		t.Errorf("later changes took %d responses, want 1", c.responses)
	}
}

// The server does not know which resources the client got from another server, so a partial set could remove some.
func TestClientWithAnUnknownVersionIsNeverSentAPartialResourceSet(t *testing.T) {
	c := rejectingClient{rejects: []string{"b 1"},
		initialVersion: "1-2-another"}
	for _, want := range []routing.Set{set("a 1", "b 1"), set("a 1", "b 1", "c 1")} {
		c.responses = 0
		c.syncTo(t, want)
		if c.responses != 1 || c.accepted.Version != "" {
			t.Errorf("after %d responses the client has %q, want 1 response and nothing accepted",
				c.responses, listed(c.accepted))
		}
	}
	c.syncTo(t, set("a 1", "b 2"))
	c.expectAccepted(t, "a 1", "b 2")
	known := set("a 1")
	c = rejectingClient{}
	if c.initialVersion = known.Version; true {
		c.syncTo(t, known)
	}
	if c.responses > 0 {
		t.Error("a client that connected with the current version got a response, want none")
	}
}

// Over delta a client may have applied a part of a response that it rejected.
func TestResourcesOfARejectedDeltaResponseAreRolledBack(t *testing.T) {
	var p progress
	next, _ := p.planNext(set("a 1", "b 1"), none)
	p.recordSent(next)
	p.nack(false)
	next, ok := p.planNext(set("c 1"), none)
	changed, removed := p.recordSent(next)
	if !ok || !slices.Equal(listed(routing.Set{Resources: changed}), []string{"c 1"}) || !slices.Equal(removed, []string{"a", "b"}) {
		t.Errorf("sent %q and removed %q, want c 1 sent, and a and b removed",
			listed(routing.Set{Resources: changed}), removed)
	}
	p.ack()
	p.recordSent(set("c 2", "d 1"))
	p.nack(false)
	changed, removed = p.recordSent(set("c 1"))
	if !slices.Equal(listed(routing.Set{Resources: changed}), []string{"c 1"}) || !slices.Equal(removed, []string{"d"}) {
		t.Errorf("resent %q and removed %q, want c 1 resent and d removed",
			listed(routing.Set{Resources: changed}), removed)
	}
}

func TestClientKeepsTheLastGoodVersionOfEachResourceUnderRandomNACKs(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		var c rejectingClient
		for i := range 12 * 3 {
			if r.IntN(5) == 0 {
				c.rejects = append(c.rejects, fmt.Sprintf("n%02d v%d", i/3, i%3))
			}
		}
		good := map[string]string{} // Last accepted content by resource name.
		for range 6 {
			var all, want []string
			for i := range 12 {
				name := fmt.Sprintf("n%02d", i)
				if r.IntN(4) == 0 {
					delete(good, name)
					continue
				}
				all = append(all, fmt.Sprintf("%s v%d", name, r.IntN(3)))
				if last := all[len(all)-1]; !slices.Contains(c.rejects, last) {
					good[name] = last
				}
				if good[name] != "" {
					want = append(want, good[name])
				}
			}
			c.syncTo(t, set(all...))
			if c.expectAccepted(t, want...); t.Failed() {
				t.Fatalf("failed with seed %d", seed)
			}
		}
	}
}
