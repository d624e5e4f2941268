package gossip

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// openUnjoined returns the pool of an EDS server that has not joined.
func openUnjoined(t *testing.T, seeds ...*Pool) *Pool {
	t.Helper()
	p, err := Open(Options{
		Member: fleet.Member{ID: uuid.New(), Role: fleet.RoleEDS, Started: time.Now(), Version: fleet.FormatVersion},
		Bind:   loopback, Seeds: seedOf(seeds...), Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func TestOpenPoolContactsSeedsAndAnswersAfterJoin(t *testing.T) {
	t.Parallel()
	q := startAnsweringServer(t, nil)
	p := openUnjoined(t, q)
	select {
	case <-p.Joined():
		t.Error("the pool joined before Join was called")
	case <-time.After(100 * time.Millisecond):
	}
	p.Join(nil, echo)
	to := awaitMember(t, q, p.id, hasLiveness(fleet.Alive))
	awaitMember(t, p, q.id, hasLiveness(fleet.Alive))
	if got, err := q.Ask(t.Context(), &to, []byte("a")); err != nil || string(got) != "re: a" {
		t.Errorf("Ask = %q, %v, want the echo", got, err)
	}
	if err := openUnjoined(t, q).Leave(t.Context()); err != nil { // A server does this after a failed start.
		t.Errorf("leave without joining: %v", err)
	}
}

// Members keep telling a lost EDS server that they are alive, so a restarted server may receive that before Join.
func TestOpenPoolLearnsOfMembersBeforeJoin(t *testing.T) {
	t.Parallel()
	p, q := openUnjoined(t), startAnsweringServer(t, echo)
	if err := q.sendStillAlive(p.Self().Gossip); err != nil {
		t.Fatal(err)
	}
	awaitMember(t, p, q.id, hasLiveness(fleet.Alive))
	to := awaitMember(t, q, p.id, hasLiveness(fleet.Alive))
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := q.Ask(ctx, &to, nil); err == nil {
		t.Error("the pool answered a query before Join")
	}
}
