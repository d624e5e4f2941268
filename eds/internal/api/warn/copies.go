package warn

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
)

// copyWarnings describes what a write does to the services of which only one copy may get connections.
func copyWarnings(before, after *registry.Snapshot, keys []override.Key) (warnings []string) {
	for i, key := range keys {
		if key.Service == "" || (i > 0 && keys[i-1].Service == key.Service) {
			continue
		}
		was, _ := before.Find(key.Service)
		next, _ := after.Find(key.Service)
		if warning := describeCopyChange(&was, &next); warning != "" {
			warnings = append(warnings, warning)
		}
	}
	return Truncate(warnings)
}

func describeCopyChange(was, next *registry.Service) string {
	wasPinned := was.SingleCopy != nil && !was.AwaitsPin()
	getsAutomaticPin := !wasPinned && next.MayGetAutomaticPin() && len(next.RunningCopies()) <= 1
	switch {
	case next.AwaitsPin() && !was.AwaitsPin() && !getsAutomaticPin:
		return fmt.Sprintf("%s gets no connections until you stop every copy but the one that has the data, and pin that one: "+
			"rollcall pin %s ENDPOINT", next.Name, shellword.Quote(next.Name))
	case wasPinned && next.HasFixedList():
		return fmt.Sprintf("%s keeps its pin, so its other copies still get no connections; to use them, run: rollcall unpin %s",
			next.Name, shellword.Quote(next.Name))
	case wasPinned && next.SingleCopy == nil && next.Mode == override.Auto && next.Protocol == "" && next.Name != "":
		return fmt.Sprintf("connections to %s are now divided among all its copies, which splits the data of a database", next.Name)
	case wasPinned && next.SingleCopy != nil && isOnLostMachine(was) && was.SingleCopy.Pin.Name() != next.SingleCopy.Pin.Name():
		return fmt.Sprintf("the copy %s cannot be reached, so rollcall has not seen it stop: if its machine is only cut off, "+
			"callers there may still write to it", was.SingleCopy.Pin.Name())
	default:
		return ""
	}
}

// isOnLostMachine reports whether the pinned copy of s does not respond.
func isOnLostMachine(s *registry.Service) bool {
	for ep := range s.Each() {
		if ep.State == registry.StateSilent && !s.IsOutsidePin(ep) {
			return true
		}
	}
	return false
}
