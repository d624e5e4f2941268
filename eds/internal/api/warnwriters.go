package api

import (
	"cmp"
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/internal/advice"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// This file has the warnings about overrides that several people, pipelines or files write.

// endedDrainWarnings reports the drains and exclusions of other operators that actor's changes end, shorten or take over.
func endedDrainWarnings(actor string, changes []overrideChange, before overrideState) (warnings []string) {
	warn := func(verb string, o override.Override, outcome string) {
		if o.State.TakesOut() && o.Actor != actor {
			warnings = append(warnings, fmt.Sprintf("this %s %s%s%s", verb, advice.SetByAnother, describeDrain(o), outcome))
		}
	}
	for _, c := range changes {
		switch {
		case c.next.State == "":
			warn("revokes", c.was, "")
		case c.next.State.TakesOut() && c.expiresEarlier():
			warn("replaces", c.was, "; it now expires "+whenExpires(c.next))
		case c.next.State != c.was.State:
			warn("replaces", c.was, "")
		case c.next.Actor != c.was.Actor: // An override has one actor, so this is the last chance to name the earlier one.
			warn("replaces", c.was, "; that state stays, but under your name")
		}
		for _, o := range c.overruledByForce(before) {
			warn("replaces", *o, "; it has no effect on "+c.next.Endpoint+" while the force lasts")
		}
	}
	return truncateList(warnings)
}

// repeatedDrainWarnings reports the drains and exclusions that are not stored because another operator has set the same.
// That operator would later end them without a warning.
func repeatedDrainWarnings(opts writeOptions, changes []overrideChange) (warnings []string) {
	if !opts.patch.removesFromService() {
		return nil
	}
	for _, c := range changes {
		if c.next.IsSameVersion(c.was) && c.was.Actor != opts.actor {
			warnings = append(warnings, "another operator has already set this, and may end it without knowing that you rely on it: "+
				describeDrain(c.was)+"; tell them, or take it over by giving a reason of your own")
		}
	}
	return truncateList(warnings)
}

// expiresEarlier reports whether the change brings the end of the override forward. An inherited expiry may be rounded.
func (c overrideChange) expiresEarlier() bool {
	now := time.Now()
	was, next := c.was.EndsAt(now), c.next.EndsAt(now)
	return !next.IsZero() && (was.IsZero() || was.Sub(next) > time.Millisecond)
}

// overruledByForce returns the overrides for the endpoint's other names and for selectors, if the change writes a force.
func (c overrideChange) overruledByForce(before overrideState) (overruled []*override.Override) {
	if c.next.State != override.Force || c.next.IsSameVersion(c.was) {
		return nil
	}
	endpoint := before.findEndpoint(c.next.Key)
	if endpoint == nil {
		return nil
	}
	for _, o := range endpoint.AllOverrides() {
		if o.Key != c.next.Key {
			overruled = append(overruled, o)
		}
	}
	return overruled
}

// describeDrain says who has set the state of o, until when, why and for what.
func describeDrain(o override.Override) string {
	until := "revoked"
	if !o.Until.IsZero() {
		until = formatUTC(o.Until)
	}
	text := fmt.Sprintf("%s by %s, until %s", o.State, cmp.Or(o.Actor, "an operator"), until)
	if o.Reason != "" {
		text += ": " + sanitize.Line(o.Reason)
	}
	return text + " (" + o.Name() + ")"
}

// sameOwnerWarnings reports manual changes to the overrides of a file that is applied under actor's own name. Only another
// name makes a change a conflict, and everyone who uses a machine's certificate has the machine's name.
func sameOwnerWarnings(actor string, changes []overrideChange) (warnings []string) {
	for _, c := range changes {
		if c.was.Owner == actor && !c.next.IsSameVersion(c.was) {
			warnings = append(warnings, fmt.Sprintf("the override of the %s comes from a file that is applied as %s, which is "+
				"also your name, so the next rollcall apply may undo this change: change the file too", c.was.Name(), actor))
		}
	}
	return truncateList(warnings)
}

// leftBehindWarnings reports the overrides of declared.Plan.LeftBehind.
func leftBehindWarnings(overrides []override.Override) (warnings []string) {
	for _, o := range overrides {
		text := fmt.Sprintf("the override of the %s is no longer in the file, but stays because %s has changed it", o.Name(), o.Actor)
		if o.State.TakesOut() { // Removing it would put the endpoint back into service.
			text += ": " + describeDrain(o)
		}
		warnings = append(warnings, advice.Warning(text, advice.New("undo", o.Key.ID()).To("remove it")))
	}
	return truncateList(warnings)
}
