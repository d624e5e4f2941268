package status

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const (
	// flagsGracePeriod is how long flags may differ before that is a problem. It leaves time for a rolling change.
	flagsGracePeriod = 5 * time.Minute
	maxFlagValue     = 200 // In bytes. Longer values are shortened in the text of a finding.
)

// checkFlags reports each flag that has different values on different EDS servers. in.Flags[0] is this server.
func (s *statusBuilder) checkFlags(in Input) {
	if len(in.Flags) < 2 {
		return
	}
	servers := slices.SortedFunc(slices.Values(in.Flags), func(a, b observed.ServerFlags) int { return a.Started.Compare(b.Started) })
	for _, flag := range slices.Sorted(maps.Keys(in.Flags[0].Values)) {
		// Flags cannot change while a server runs, so the difference began at the start of the first server that
		// disagrees with the oldest server. Every server derives the same time from this, without keeping any state.
		var since time.Time
		byValue := make(map[string][]string)
		for _, server := range servers {
			value, known := server.Values[flag]
			if !known {
				continue
			}
			byValue[value] = append(byValue[value], server.Address)
			if len(byValue) > 1 && since.IsZero() {
				since = server.Started
			}
		}
		if len(byValue) < 2 {
			continue
		}
		var parts []string
		for _, value := range slices.Sorted(maps.Keys(byValue)) {
			slices.Sort(byValue[value])
			parts = append(parts, sanitize.Clean(sanitize.Shorten(value, maxFlagValue))+" on "+strings.Join(byValue[value], ", "))
		}
		f := client.Finding{
			Name:  flag,
			Since: since,
			Symptom: fmt.Sprintf("%s differs between EDS servers (%s), so what a client receives depends on its server",
				flag, strings.Join(parts, "; ")),
			Advice: "restart them with the same value",
		}
		if in.Now.Sub(since) >= flagsGracePeriod {
			s.addProblem(finding.KindFlagsDiffer, f)
		} else {
			s.addNote(alwaysListed, finding.KindFlagsDiffer, f) // There are few flags, so each is listed.
		}
	}
}
