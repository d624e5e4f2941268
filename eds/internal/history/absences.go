package history

import (
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// maxAbsence is how long a return is awaited once an absence is no longer reported.
const maxAbsence = 24 * time.Hour

// Absences reports the other EDS servers that do not respond, and the Envoys that have no EDS server.
type Absences interface {
	// Current returns an entry in the state Lost for each, dated at the beginning of its absence.
	Current(now time.Time) []client.StateChange
	// HasReturned reports whether the subject of such an entry is back. An absence also stops being current for other
	// reasons, such as a dismissal.
	HasReturned(lost client.StateChange) bool
}

// openAbsences has the entries in the state Lost that no entry about a return has followed.
type openAbsences map[subject]client.StateChange

// openAbsences returns the absences that had not ended when this server stopped.
func (entries lastEntries) openAbsences() openAbsences {
	open := make(openAbsences)
	for key, e := range entries {
		if e.State == Lost && e.Service == "" {
			open[key.subject] = *e
		}
	}
	return open
}

// update returns the entries for the absences that have begun or ended since the last call.
func (open openAbsences) update(now time.Time, source Absences) (entries []client.StateChange) {
	isCurrent := make(map[subject]bool)
	for _, e := range source.Current(now) {
		s := processKeyOf(&e).subject
		isCurrent[s] = true
		if _, isRecorded := open[s]; !isRecorded {
			open[s] = e
			entries = append(entries, e)
		}
	}
	for s, e := range open {
		switch {
		case isCurrent[s]:
		case source.HasReturned(e):
			e.At, e.State, e.Served, e.Cause = now, Recovered, true, "it is connected again"
			entries = append(entries, e)
			delete(open, s)
		case now.Sub(e.At) > maxAbsence:
			delete(open, s)
		}
	}
	return entries
}
