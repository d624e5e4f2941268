package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// checkOverrideNames reports the overrides that have lost their machine or container. One that has escaped its override
// under a new name is a problem. Any other may only have stopped, and gets a note.
func (s *statusBuilder) checkOverrideNames(in Input) {
	type subject struct{ service, name string }
	isReported := make(map[subject]bool)
	for _, r := range in.OverrideRenames.Machines {
		isReported[subject{name: r.Name}] = true
		s.addProblem(finding.KindDrainMissed, client.Finding{
			Name: r.Name,
			Symptom: fmt.Sprintf("the drain of machine %s no longer matches any endpoint, and the endpoints at %s are back "+
				"in service under the machine name %s", sanitize.Clean(r.Name), r.IP, sanitize.Clean(r.NewName)),
			Command: "rollcall overrides",
			Then:    "rollcall drain --machine " + shellword.Quote(r.NewName) + formatExpiryFlag(in.Now, r.Until),
		})
	}
	for _, r := range in.OverrideRenames.Containers {
		isReported[subject{r.Override.Service, r.Name}] = true
		s.addProblem(finding.KindDrainMissed, describeRenamedContainer(in.Now, r))
	}
	notes := 0
	for _, o := range in.Overrides {
		if isPinOfSingleCopy(in.Snapshot, o) { // The outage of its service is reported instead.
			continue
		}
		for _, name := range in.Snapshot.UnmatchedNames(o) {
			if isReported[subject{o.Service, name}] {
				continue
			}
			isReported[subject{o.Service, name}] = true
			notes++
			s.addNote(notes, finding.KindDrainMissed, client.Finding{
				Service: o.Service,
				Name:    name,
				Symptom: fmt.Sprintf("%s: nothing is running under the name %s", describeOverride(o), sanitize.Clean(name)),
				Advice:  "it may have been stopped, removed or renamed",
				Command: "rollcall overrides",
			})
		}
	}
}

func describeRenamedContainer(now time.Time, r RenamedContainer) client.Finding {
	o := r.Override
	command, effect := string(o.State)+formatExpiryFlag(now, o.Until), "gets traffic again"
	if o.Mode == override.Pin { // A new pin keeps the expiry of the one that it replaces.
		command, effect = "pin", "gets no traffic"
	}
	f := client.Finding{
		Service: o.Service,
		Name:    r.Name,
		Symptom: fmt.Sprintf("%s: the container %s is now called %s and %s, because this override stays with the old name: %s%s",
			o.Service, sanitize.Clean(r.Name), sanitize.Clean(r.NewName), effect, describeOverride(o), actorSuffix(o)),
		Command: "rollcall overrides",
	}
	if len(o.Endpoints) <= 1 { // A new pin would drop the other entries of a longer list.
		f.Then = fmt.Sprintf("rollcall %s %s %s", command, shellQuote(o.Service), shellword.Quote(r.NewName))
	}
	return f
}

// formatExpiryFlag returns the flag with which a suggested override lasts as long as the one that it repeats, rounded up to
// a minute. It returns "" if until is zero.
func formatExpiryFlag(now, until time.Time) string {
	if until.IsZero() {
		return ""
	}
	return fmt.Sprintf(" --for %dm", max(until.Sub(now), 0)/time.Minute+1)
}

// describeStalePinTags returns "" unless a drain selects a pin's entry but not the container that the entry stands for. That
// happens when a drained machine is renamed, because the entry keeps the old name. Undoing the drain still ends the outage.
func describeStalePinTags(svc *registry.Service, spare *registry.Spare) string {
	if svc.Mode != override.Pin || spare.Source != registry.Manual || spare.By[0].Kind() != override.KindSelection {
		return ""
	}
	isUndrainedContainer := func(e *registry.Endpoint) bool { return e.Container != "" && e.Override == nil }
	if !slices.ContainsFunc(svc.EndpointsAt(spare.Addr), isUndrainedContainer) {
		return ""
	}
	return "the drain matches the tags that the pin lists for this container, and not its current ones"
}
