package overridejson

import (
	"cmp"
	"errors"
	"maps"
	"strconv"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

// applyToBoth applies a permanent change to the temporary override prev and to the permanent one below it, so that the
// change lasts while prev's other fields still expire. The first row that matches applies:
//
//	After the patch                                 Result
//	a login or "internal" has no expiry             only the permanent override, because those must not expire
//	nothing is left                                 a tombstone
//	nothing temporary is left, and nothing else     the permanent override, as its author left it
//	  has changed
//	nothing temporary is left                       the changed permanent override
//	the permanent override is unchanged             the temporary one
//	otherwise                                       both
func (p Patch) applyToBoth(prev override.Override, actor string, now time.Time) (override.Override, error) {
	p = p.uncoveringState(prev)
	top, topErr := p.applyToOne(prev, actor, now)
	if topErr != nil && !errors.Is(topErr, override.ErrUnchanged) {
		return prev, topErr
	}
	was := *cmp.Or(prev.Then, &override.Override{Key: prev.Key})
	then, err := p.applyToOne(was, actor, now)
	if err != nil && !errors.Is(err, override.ErrUnchanged) {
		return prev, err
	}
	changesPermanent := !HasSamePatchFields(was, then)
	leavesOnlyPermanent := top.Revoked || HasSamePatchFields(top, then)
	switch {
	case !top.IsTemporary() && (top.RequiresLogin() || top.IsInternal()):
		if prev.Then == nil {
			return top, nil
		}
		top.ServiceSettings = withAccessOf(then.ServiceSettings, top.ServiceSettings)
		return top, top.Check()
	case top.Revoked && then.Revoked:
		return top, nil
	case leavesOnlyPermanent && !changesPermanent:
		if p["reason"] == nil {
			top.Reason = ""
		}
		return prev.RevokeTemporary(top.Reason), nil
	case leavesOnlyPermanent:
		if prev.Then == nil {
			then.Reason = top.Reason
		}
		return then, nil
	case !changesPermanent:
		top.Then = prev.Then
		return top.WithExpiryOf(prev, now), topErr
	default:
		top.Then = &then
		return top.WithExpiryOf(prev, now), nil
	}
}

// uncoveringState returns the patch that is meant if p removes a temporary state that covers another one. For example, ending
// a temporary drain must not end the exclusion below it.
func (p Patch) uncoveringState(prev override.Override) Patch {
	if then := prev.Then; then != nil && then.State != "" && then.State != prev.State && isNull(p["state"]) {
		p = maps.Clone(p)
		p["state"] = []byte(strconv.Quote(string(then.State)))
	}
	return p
}

// withAccessOf returns s with the login and the "internal" of other.
func withAccessOf(s, other override.ServiceSettings) override.ServiceSettings {
	s.ForwardAuth, s.Internal = other.ForwardAuth, other.Internal
	return s
}
