package decide

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// KnowledgeSince is the server's registry.KnowledgeFunc. Readers learn of a pause only through it and KnowledgeNow. It is
// safe for concurrent use.
func (l *Loop) KnowledgeSince(since time.Time) registry.Knowledge {
	knowledge := l.Snapshot().Knowledge
	if l.Prober.PausedSince(since) {
		return knowledge.Interrupted()
	}
	return knowledge
}

// KnowledgeNow is KnowledgeSince for the period since the latest Snapshot, which may be very old after a pause.
func (l *Loop) KnowledgeNow() registry.Knowledge { return l.KnowledgeSince(*l.snapshotTime.Load()) }
