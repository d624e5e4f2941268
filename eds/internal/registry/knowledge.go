package registry

import "time"

// Conditions are the circumstances that limit what an EDS server knows about the fleet.
type Conditions struct {
	// Settled is false after startup, while gossip may not have found all members yet.
	Settled bool
	// Paused is true after this process was suspended, until it has caught up on what it missed.
	Paused bool
	// Isolated is true while endpoints have stopped answering and this server reaches none at all. No endpoint is
	// removed for silence during that time, however long it lasts.
	Isolated bool
}

// Knowledge returns what a server may conclude under these conditions.
func (c Conditions) Knowledge() Knowledge { return Knowledge{conditions: c} }

// Knowledge says what a reader may conclude from a Snapshot. It hides the Conditions, so that a reader has to choose a
// question and cannot forget one of them:
//
//	                   unsettled   paused   isolated   interrupted
//	MayServe           no          no       yes        no
//	MayDenyExistence   no          yes      yes        yes
//	MayForget          no          yes      no         yes
//	MayConcludeDeath   no          no       no         no
//	MayTrustTiming     yes         yes      yes        no
//
// A Snapshot cannot know of a pause that follows it, so its own Knowledge is never interrupted. A reader that acts long
// after it has received a Snapshot, or on a timeout of its own, gets its Knowledge from a KnowledgeFunc instead.
//
// The zero value is the knowledge of a server that has just started.
type Knowledge struct {
	conditions  Conditions
	interrupted bool // This process was paused during the period that the reader has asked about.
}

// KnowledgeFunc returns what this server may conclude now about the period from since until now. The result is the
// latest Snapshot's Knowledge, interrupted if this process was paused in that period. decide.Loop provides it.
type KnowledgeFunc func(since time.Time) Knowledge

// Interrupted returns the knowledge about a period during which this process was paused.
func (k Knowledge) Interrupted() Knowledge {
	k.interrupted = true
	return k
}

// MayServe reports whether the Snapshot may be sent to clients, who would replace their own endpoints with it. An
// isolated server serves, because it keeps every endpoint that it knew.
func (k Knowledge) MayServe() bool {
	return k.conditions.Settled && !k.conditions.Paused && !k.interrupted
}

// MayDenyExistence reports whether something that the Snapshot lacks may be called unknown, for example in a 404. A pause
// is no obstacle, because any Snapshot may lack the latest changes, and a server that is short of CPU time seems to be
// paused most of the time.
func (k Knowledge) MayDenyExistence() bool { return k.conditions.Settled }

// MayForget reports whether the Snapshot may replace what is saved for the next start. An isolated server would forget
// the members through which it can rejoin. What a paused server saves is outdated at worst, and is soon replaced.
func (k Knowledge) MayForget() bool { return k.conditions.Settled && !k.conditions.Isolated }

// MayConcludeDeath reports whether the silence or absence of something in the Snapshot says anything about that thing,
// rather than about this server.
func (k Knowledge) MayConcludeDeath() bool { return k.MayServe() && !k.conditions.Isolated }

// MayTrustTiming reports whether this process ran throughout the period. Otherwise a timeout may have expired while the
// answer was waiting unread, and a request may be much older than it seems. It is for conclusions that rest on the
// reader's own measurement, and not on the Snapshot.
func (k Knowledge) MayTrustTiming() bool { return !k.interrupted }

// HasSettled reports whether the server has finished starting, which happens once. It is for reports about this server,
// and for work that begins at that moment. Conclusions about the fleet need one of the questions above.
func (k Knowledge) HasSettled() bool { return k.conditions.Settled }

// IsIsolated reports whether the server reaches no endpoint. Like HasSettled, it describes only this server.
func (k Knowledge) IsIsolated() bool { return k.conditions.Isolated }
