package decide

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// resumedProber reports one pause, which ended at resumedAt.
type resumedProber struct {
	Prober
	resumedAt time.Time
}

func (p resumedProber) PausedSince(t time.Time) bool { return !p.resumedAt.Before(t) }

// A silence that spans the pause does not count as a death either.
func TestSnapshotFromBeforeAServerPauseMayNotBeServed(t *testing.T) {
	resumedAt := time.Unix(1000, 0)
	before, after := resumedAt.Add(-time.Second), resumedAt.Add(time.Second)
	l := new(Loop)
	l.Feed = NewFeed()
	l.Prober = resumedProber{resumedAt: resumedAt}
	l.Feed.latest.Store(&registry.Snapshot{Knowledge: registry.Conditions{Settled: true}.Knowledge()})
	if l.KnowledgeSince(before).MayConcludeDeath() {
		t.Error("a silence that spans the pause counts as a death")
	}
	if !l.KnowledgeSince(after).MayConcludeDeath() {
		t.Error("a silence that began after the pause does not count as a death")
	}
	l.snapshotTime.Store(&before)
	if l.KnowledgeNow().MayServe() {
		t.Error("a Snapshot from before the pause may be served")
	}
	l.snapshotTime.Store(&after)
	if !l.KnowledgeNow().MayServe() {
		t.Error("a Snapshot from after the pause may not be served")
	}
}
