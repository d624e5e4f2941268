package events

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// sameMember compares two members, ignoring when and how their state was learned.
func sameMember(a, b *fleet.Member) bool {
	if a.Equal(b) {
		return true
	}
	return memberEvent("", a) == memberEvent("", b) && a.Endpoint.Equal(&b.Endpoint)
}

func memberEvent(change Change, m *fleet.Member) Member {
	event := Member{
		Change:     change,
		ID:         m.ID,
		Role:       m.Role,
		Service:    m.Service,
		Address:    m.Endpoint.Addr,
		Liveness:   m.Liveness,
		State:      m.Endpoint.Health,
		Quarantine: m.Quarantine,
		// An endpoint that registered over HTTP counts as dead once its renewal is overdue.
		Late: m.Liveness == fleet.Dead && m.Registered.By != "" && !m.Registered.Refused,
	}
	if m.IsUnanswered {
		event.Pending, event.Quarantine = true, ""
	}
	return event
}

// sameEndpoint compares two endpoints, ignoring fields that change merely because time passes.
func sameEndpoint(a, b *registry.Endpoint) bool {
	return a.ID == b.ID && a.Source == b.Source && a.State == b.State && a.Served == b.Served && a.Held == b.Held &&
		overrideID(a) == overrideID(b) && a.Endpoint.Equal(&b.Endpoint)
}

// overrideID returns the ID of an endpoint's override, or "" if it has none.
func overrideID(e *registry.Endpoint) string {
	if e.Override == nil {
		return ""
	}
	return e.Override.Key.ID()
}

func endpointEvent(change Change, s *registry.Service, e *registry.Endpoint) Endpoint {
	event := Endpoint{
		Change:    change,
		Service:   s.Name,
		IPAddress: e.Addr.Addr(),
		Port:      e.Addr.Port(),
		ID:        e.ID,
		State:     e.State,
		Served:    e.Served && change != Removed,
		Held:      e.Held && change != Removed,
		Weight:    e.Weight,
		Override:  overrideID(e),
	}
	if change != Removed {
		event.Condition = registry.ConditionOf(e.State, e.Served, s.CauseCode(e), false)
		event.Cause = s.Cause(e)
	}
	return event
}

func overrideEvent(change Change, o *override.Override) Override {
	host, selector := o.Endpoint, o.Selection()
	if selector != nil {
		host = ""
	}
	return Override{
		Change:       change,
		ID:           o.Key.ID(),
		Service:      o.Service,
		Host:         host,
		Selector:     selector,
		Mode:         o.Mode,
		State:        o.State,
		Weight:       o.Weight,
		SettingsJSON: o.JSON(),
		Route:        o.Route,
		Services:     override.TargetWeights(o.To),
		Split:        o.CurrentSplit(),
		Actor:        o.Actor,
		Reason:       o.Reason,
		Until:        o.EndsAt(time.Now()),
	}
}
