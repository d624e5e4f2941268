package presence

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
)

// maxNamed limits the clients that one phrase names.
const maxNamed = 3

// stranded holds the clients of a server that has stopped answering, until they have moved to another. A client that has
// moved stays accounted for, even if it is stopped later.
type stranded struct {
	envoys       []*absence // Includes REST clients.
	applications []*absence // Proxyless gRPC applications, which fail over only if one name leads to all servers.
	judgedAt     uint64     // The value of Tracker.changes at the latest verdicts.
	mayReport    bool       // Some of envoys run under `rollcall envoy run`.
	envoyText    string     // Describes envoys. Empty if there are none.
}

// judgeStranded updates s.stranded. The caller must hold mu.
func (t *Tracker) judgeStranded(s *server, now time.Time) {
	if s.answered || !s.hasList() {
		return
	}
	if s.stranded == nil {
		s.stranded = newStranded(s)
	}
	st := s.stranded
	if len(st.envoys)+len(st.applications) == 0 || st.judgedAt == t.changes {
		return
	}
	st.judgedAt = t.changes
	st.applications = slices.DeleteFunc(st.applications, func(a *absence) bool { return judge(a, t.gather(a, s), now) != notMoved })
	moved, needed, allHaveBegun := 0, 0, true
	st.mayReport = false
	st.envoys = slices.DeleteFunc(st.envoys, func(a *absence) bool {
		e := t.gather(a, s)
		if judge(a, e, now) != notMoved {
			return true
		}
		moved, needed = moved+e.newStreams, needed+a.streams
		allHaveBegun = allHaveBegun && e.newStreams > 0
		st.mayReport = st.mayReport || a.Process != ""
		return false
	})
	switch {
	case len(st.envoys) == 0:
		st.envoyText = ""
	case allHaveBegun:
		st.envoyText = describePartlyMoved(moved, needed) + ": " + nameSome(st.envoys)
	default:
		st.envoyText = describeNotMoved(len(st.envoys)) + ": " + nameSome(st.envoys)
	}
}

func newStranded(s *server) *stranded {
	st := new(stranded)
	for p, sighting := range s.sightings {
		if sighting.Streams == 0 {
			continue
		}
		a := &absence{
			ClientKey: p.ClientKey, Process: p.Process, Host: sighting.Host, Heard: s.listedAt, Since: s.listedAt,
			Services: sighting.Services, cause: serverLost, streams: sighting.Streams,
		}
		if p.Kind == ledger.KindGRPC {
			st.applications = append(st.applications, a)
		} else {
			st.envoys = append(st.envoys, a)
		}
	}
	byKey := func(a, b *absence) int { return a.ClientKey.Compare(b.ClientKey) }
	slices.SortFunc(st.envoys, byKey)
	slices.SortFunc(st.applications, byKey)
	return st
}

// cutOffStranded turns the stranded Envoys of a crashed server that has been restarted into cut-off ones, because the server
// is no longer unreachable. Its successor does the same from its disk, unless it has lost that. The caller must hold mu.
func (t *Tracker) cutOffStranded(s *server, failoverEnd, now time.Time) {
	s.answered = false
	t.judgeStranded(s, now)
	if s.stranded == nil {
		return
	}
	for _, a := range s.stranded.envoys[:min(len(s.stranded.envoys), ledger.MaxVanished)] {
		if a.Kind == ledger.KindEnvoy {
			a.All, a.Routes, a.AfterCrash = true, true, true
			t.addCutOffUntil(a.Vanished, failoverEnd, now)
		}
	}
	s.stranded.envoys = nil
}

// describeStranded describes the Envoys that have not moved from an unreachable server, or returns "" if there are none.
func (s *server) describeStranded() string {
	counted := s.describeUncounted()
	switch {
	case s.stranded == nil:
		return counted
	case s.moved != nil && counted == "": // They have moved to a server that publishes no list.
		return ""
	default:
		return s.stranded.envoyText
	}
}

func describeNotMoved(envoys int) string {
	return plural.Phrase(envoys, "Envoy that used it has", "Envoys that used it have") + " not connected to another server"
}

// describePartlyMoved is for Envoys without ADS, which have a stream for each cluster. Each stream fails over separately.
func describePartlyMoved(moved, needed int) string {
	return fmt.Sprintf("its Envoys have moved only %d of %d subscriptions to another server", moved, needed)
}

// nameSome returns the names of the first few clients.
func nameSome(clients []*absence) string {
	var names []string
	for _, a := range clients[:min(len(clients), maxNamed)] {
		names = append(names, a.Name())
	}
	if len(clients) > maxNamed {
		names = append(names, "...")
	}
	return strings.Join(slices.Compact(names), ", ")
}
