package operator

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// expiryTrap is a reason why the expiry of a route, a split or a service's settings may surprise the operator. An
// override that expires leaves nothing behind, not even the override that it replaced.
type expiryTrap int

const (
	// noTrap means that the override is permanent, or that only what the operator asked to expire does so.
	noTrap expiryTrap = iota
	// endsPermanent means that a temporary override replaces a permanent one.
	endsPermanent
	// inheritsExpiry means that the override keeps the expiry of the one that it replaces.
	inheritsExpiry
)

// expiry describes the end of an override that is about to be written.
type expiry struct {
	trap expiryTrap
	when string // A phrase such as "in 1h".
}

// commandExpiry returns the expiry of an override that replaces previous, which may be nil. duration is the value of --for.
func commandExpiry(previous *client.Override, duration string) expiry {
	switch {
	case previous == nil, strings.EqualFold(duration, "forever"):
		return expiry{}
	case previous.Until.IsZero() && duration != "":
		return expiry{endsPermanent, "in " + duration}
	case !previous.Until.IsZero() && duration == "":
		return expiry{inheritsExpiry, atTime(previous.Until)}
	default:
		return expiry{}
	}
}

// stepExpiry is like commandExpiry for a file, in which the expiry is inherited if an edit has left "until" in place.
func stepExpiry(before, after client.Override) expiry {
	hasSameEffect := maps.Equal(before.Services, after.Services) && reflect.DeepEqual(before.Split, after.Split) &&
		len(changedSettings(&before, &after)) == 0
	switch {
	case after.Until.IsZero():
		return expiry{}
	case before.Until.IsZero():
		return expiry{endsPermanent, atTime(after.Until)}
	case before.Until.Equal(after.Until) && !hasSameEffect:
		return expiry{inheritsExpiry, atTime(after.Until)}
	default:
		return expiry{}
	}
}

func atTime(t time.Time) string { return "at " + t.UTC().Format(time.DateTime) + " UTC" }

// describe says what will happen when the override that replaces previous expires. It returns "" if there is no trap,
// and for overrides such as drains, whose expiry restores the normal state.
func (e expiry) describe(previous *client.Override) string {
	var subject, outcome string
	switch {
	case e.trap == noTrap:
		return ""
	case previous.Route != "":
		subject = "the route " + previous.Route
		outcome = "its requests then get 404, unless a service claims it or another route matches"
	case previous.Split != nil:
		subject = "the split of " + previous.Service
		outcome = "every endpoint then gets requests by its own weight, even in a group that has 0%"
	case previous.Host == settingsTarget:
		subject = "the override of the settings of " + previous.Service
		outcome = "all of its settings then return to what the endpoints declare, or to their defaults"
	default:
		return ""
	}
	if e.trap == inheritsExpiry {
		return fmt.Sprintf("%s keeps its earlier expiry, %s: %s", subject, e.when, outcome)
	}
	return fmt.Sprintf("%s expires %s, and the permanent one does not come back: %s", subject, e.when, outcome)
}

// warnOfRouteExpiry warns if a route to services, which replaces previous, will expire unexpectedly.
func (f *overrideFlags) warnOfRouteExpiry(previous *client.Override, services map[string]uint32) {
	switch e := commandExpiry(previous, f.terms.For); e.trap {
	case endsPermanent:
		// The earlier services may be stopped for maintenance, and then be unknown.
		restore := routeSuggestion(previous.Route, previous.Services).forever().with("--ahead")
		f.printWarning(e.describe(previous), "to restore the permanent route before then: "+f.suggest(restore))
	case inheritsExpiry:
		f.printWarning(e.describe(previous),
			"to make it permanent: "+f.suggestPermanent(routeSuggestion(previous.Route, services)))
	}
}

// warnOfSplitExpiry warns if s, which replaces previous, will expire unexpectedly. It offers both splits, because s
// may be either a trial or a rollback.
func (f *overrideFlags) warnOfSplitExpiry(previous *client.Override, s client.Split) {
	e := commandExpiry(previous, f.terms.For)
	if e.trap == noTrap || len(s.Ramp) > 0 { // A ramp never expires.
		return
	}
	permanent := func(s client.Split) string {
		return f.suggestPermanent(splitSuggestion(previous.Service, groupsOf(s), s.Overflow))
	}
	advice := []string{"to keep the new shares for good: " + permanent(s)}
	if e.trap == endsPermanent && previous.Split != nil && len(previous.Split.Ramp) == 0 {
		advice = append(advice, "to restore the earlier shares before then: "+permanent(*previous.Split))
	}
	f.printWarning(e.describe(previous), advice...)
}

// warnOfSettingsExpiry warns if a change to the settings in previous makes any setting expire unexpectedly.
func (f *overrideFlags) warnOfSettingsExpiry(previous *client.Override, change client.Change) {
	names, values := slices.Sorted(maps.Keys(change)), valuesSetBy(change)
	untouched := settingsOf(previous)
	for _, name := range names {
		delete(untouched, name)
	}
	switch e := commandExpiry(previous, f.terms.For); {
	case e.trap == endsPermanent && len(values)+len(untouched) > 0:
		f.printWarning(e.describe(previous), "to restore the permanent settings before then: "+
			f.suggestPermanent(settingsSuggestion(previous.Service, names, settingsOf(previous))))
	case e.trap == inheritsExpiry && len(values) > 0:
		purpose := "to make it permanent"
		if len(untouched) > 0 {
			purpose += ", including " + listSettings(slices.Sorted(maps.Keys(untouched)))
		}
		f.printWarning(e.describe(previous),
			purpose+": "+f.suggestPermanent(settingsSuggestion(previous.Service, names, values)))
	}
}

// suggestPermanent returns s without an expiry, and with --ahead if the running command has it.
func (f *overrideFlags) suggestPermanent(s suggestion) string {
	if f.allowUnregistered {
		s = s.with("--ahead")
	}
	return f.suggest(s.forever())
}
