package registry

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
func (c Conditions) Knowledge() Knowledge { return Knowledge{c} }

// Knowledge says what a reader may conclude from a Snapshot. It hides the Conditions, so that a reader has to choose a
// question and cannot forget one of them:
//
//	                   unsettled   paused   isolated
//	MayServe           no          no       yes
//	MayDenyExistence   no          yes      yes
//	MayForget          no          yes      no
//	MayConcludeDeath   no          no       no
//
// A Snapshot from before a pause cannot know of that pause. A reader that acts long after it has received a Snapshot, or
// on a timeout of its own, must therefore also ask probe.Prober.PausedSince, which reads the clock.
//
// The zero value is the knowledge of a server that has just started.
type Knowledge struct{ conditions Conditions }

// MayServe reports whether the Snapshot may be sent to clients, who would replace their own endpoints with it. An
// isolated server serves, because it keeps every endpoint that it knew.
func (k Knowledge) MayServe() bool { return k.conditions.Settled && !k.conditions.Paused }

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

// HasSettled reports whether the server has finished starting, which happens once. It is for reports about this server,
// and for work that begins at that moment. Conclusions about the fleet need one of the questions above.
func (k Knowledge) HasSettled() bool { return k.conditions.Settled }

// IsIsolated reports whether the server reaches no endpoint. Like HasSettled, it describes only this server.
func (k Knowledge) IsIsolated() bool { return k.conditions.Isolated }
