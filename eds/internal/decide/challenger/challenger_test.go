package challenger

import (
	"context"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

func member(n byte) fleet.Member {
	return fleet.Member{ID: uuid.UUID{n}, Gossip: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, n}), 7946)}
}

// fakeMembers answers challenges for the reachable members, and counts the challenges to each member.
type fakeMembers struct {
	mu         sync.Mutex
	reachable  map[uuid.UUID]bool
	challenges map[uuid.UUID]int
}

func (c *fakeMembers) challenge(ctx context.Context, m *fleet.Member) bool {
	c.mu.Lock()
	c.challenges[m.ID]++
	reachable := c.reachable[m.ID]
	c.mu.Unlock()
	if !reachable {
		select {
		case <-ctx.Done():
		case <-time.After(250 * time.Millisecond):
		}
	}
	return reachable
}

func noneServed() map[uuid.UUID]bool { return nil }

func withChallenger(t *testing.T, known []*fleet.Member, f func(*Challenger, *fakeMembers)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &fakeMembers{reachable: make(map[uuid.UUID]bool), challenges: make(map[uuid.UUID]int)}
		v := New(c.challenge, known)
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { v.Run(ctx) })
		f(v, c)
		stop()
		wg.Wait()
	})
}

func TestAddressVerificationIsRetriedUntilTheMemberAnswers(t *testing.T) {
	withChallenger(t, nil, func(v *Challenger, c *fakeMembers) {
		answering, late, gone := member(1), member(2), member(3)
		c.reachable[answering.ID] = true
		v.Watch([]*fleet.Member{new(answering), new(late), new(gone)}, noneServed)
		synctest.Wait()
		<-v.Changed()
		if s := v.State(&answering); s != Proven {
			t.Errorf("a member that answers at once has state %d, want Proven", s)
		}
		if s := v.State(&late); s != Unchallenged {
			t.Errorf("a member whose first challenge is pending has state %d, want Unchallenged", s)
		}
		time.Sleep(300 * time.Millisecond)
		if s := v.State(&late); s != Unanswered {
			t.Errorf("a member that does not answer has state %d, want Unanswered", s)
		}
		c.mu.Lock()
		c.reachable[late.ID] = true
		c.mu.Unlock()
		time.Sleep(time.Second)
		if s := v.State(&late); s != Proven {
			t.Errorf("a member that answers later has state %d, want Proven", s)
		}
		time.Sleep(10 * time.Minute)
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.challenges[answering.ID] != 1 {
			t.Errorf("a member that answered was challenged %d times, want 1", c.challenges[answering.ID])
		}
		if n := c.challenges[gone.ID]; n < 100 || n > 150 {
			t.Errorf("a member that never answers was challenged %d times in ten minutes, want 100 to 150", n)
		}
	})
}

func TestAddressVerificationExpiresAfterSeveralUnansweredChallenges(t *testing.T) {
	answering, out := member(1), member(2)
	withChallenger(t, []*fleet.Member{new(answering), new(out)}, func(v *Challenger, c *fakeMembers) {
		c.reachable[answering.ID] = true
		v.Watch([]*fleet.Member{new(answering), new(out)}, noneServed)
		synctest.Wait()
		v.Renew()
		time.Sleep(300 * time.Millisecond)
		if answering, out := v.State(&answering), v.State(&out); answering != Proven || out != Stale {
			t.Errorf("after one challenge, the states are %d and %d, want Proven and Stale", answering, out)
		}
		time.Sleep(2 * time.Second)
		if answering, out := v.State(&answering), v.State(&out); answering != Proven || out != Lapsed {
			t.Errorf("after several challenges, the states are %d and %d, want Proven and Lapsed", answering, out)
		}
		c.mu.Lock()
		c.reachable[out.ID] = true
		c.mu.Unlock()
		time.Sleep(10 * time.Second)
		if s := v.State(&out); s != Proven {
			t.Errorf("a member that answers later has state %d, want Proven", s)
		}
	})
}

func TestVerifiedMemberIsUnverifiedAtANewGossipAddress(t *testing.T) {
	m := member(1)
	withChallenger(t, []*fleet.Member{new(m)}, func(v *Challenger, c *fakeMembers) {
		v.Watch([]*fleet.Member{new(m)}, noneServed)
		synctest.Wait()
		if s := v.State(&m); s != Proven || c.challenges[m.ID] != 0 {
			t.Errorf("a remembered member has state %d after %d challenges, want Proven after 0", s, c.challenges[m.ID])
		}
		moved := m
		moved.Gossip = member(2).Gossip
		if s := v.State(&moved); s != Unchallenged {
			t.Errorf("at another address, the member has state %d, want Unchallenged", s)
		}
	})
}

func TestDepartedMemberStaysVerifiedOnlyWhileItsEndpointIsServed(t *testing.T) {
	withChallenger(t, nil, func(v *Challenger, c *fakeMembers) {
		var all []*fleet.Member
		serving := make(map[uuid.UUID]bool)
		for i := range 200 {
			all = append(all, new(member(byte(i))))
			c.reachable[all[i].ID] = i%2 == 0
			serving[all[i].ID] = i < 100
		}
		v.Watch(all, noneServed)
		time.Sleep(time.Second)
		v.Watch(nil, func() map[uuid.UUID]bool { return serving })
		synctest.Wait()
		if n := len(v.states); n != 50 {
			t.Errorf("%d states are kept, want 50 for the members that are proven and served", n)
		}
		for i, want := range map[int]State{0: Proven, 1: Unchallenged, 100: Unchallenged} {
			if s := v.State(all[i]); s != want {
				t.Errorf("the departed member %d has state %d, want %d", i, s, want)
			}
		}
		before := c.challenges[all[1].ID]
		time.Sleep(time.Minute)
		if c.challenges[all[1].ID] != before {
			t.Error("a departed member is still challenged")
		}
		v.Watch(nil, noneServed)
		synctest.Wait()
		if n := len(v.states); n != 0 {
			t.Errorf("%d states are kept though no member is in service", n)
		}
	})
}

// The unreachable members outnumber the limit on concurrent challenges ten to one.
func TestNewMemberIsVerifiedAtOnceDespiteManyUnreachableMembers(t *testing.T) {
	withChallenger(t, nil, func(v *Challenger, c *fakeMembers) {
		var all []*fleet.Member
		for i := range 10 * maxConcurrent {
			m := member(1)
			m.ID = uuid.NewSHA1(uuid.Nil, []byte{byte(i >> 8), byte(i)})
			all = append(all, new(m))
		}
		v.Watch(all, noneServed)
		time.Sleep(time.Minute)
		answering := member(2)
		c.mu.Lock()
		c.reachable[answering.ID] = true
		c.mu.Unlock()
		v.Watch(append(all, new(answering)), noneServed)
		time.Sleep(10 * time.Millisecond)
		if s := v.State(&answering); s != Proven {
			t.Errorf("the reachable member has state %d, want Proven", s)
		}
	})
}
