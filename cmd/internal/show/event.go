package show

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// Event formats an event as one line that starts with the time at.
func Event(at time.Time, e client.Event) string {
	c, err := e.Changed()
	if err != nil {
		return client.Printable(fmt.Sprintf("%s %-8s %s", at.Format(time.TimeOnly), e.Name, e.Data))
	}
	return change(at, e.Name, c.Change, about(at, e.Name, c)...)
}

// Endpoint formats the current state of an endpoint like an event line, with the time at.
func Endpoint(at time.Time, service string, h client.Host) string {
	return change(at, "endpoint", "is", service, h.Addr().String(), short(h.ID), standing(h))
}

func change(at time.Time, kind, change string, about ...string) string {
	told := append([]string{at.Format(time.TimeOnly), fmt.Sprintf("%-8s %-7s", kind, change)}, about...)
	return client.Printable(strings.Join(filled(told), " "))
}

// eventDetails returns the parts of an event line that follow the kind and the change.
func about(now time.Time, kind string, c client.Changed) []string {
	switch kind {
	case "endpoint":
		now := ""
		if c.Change != "removed" {
			// Events do not include a cause.
			now = standing(client.Host{State: c.State, Served: c.Served, Tags: client.Tags{Weight: c.Weight}})
		}
		return []string{c.Service, c.Addr().String(), short(c.ID), now}
	case "override":
		o := overrideOf(c)
		said := what(o)
		if c.Change != "removed" && c.Change != "expired" {
			said = Override(now, &o)
		}
		return []string{c.Service, cmp.Or(c.Host, c.Route, c.Selector.String(), "list"), said}
	case "member":
		return []string{short(c.ID), c.Role, c.Service, c.Address, living(c.Liveness, c.Late), c.State, c.Quarantine}
	case "client":
		refused := ""
		if c.Refused != "" {
			refused = "refused: " + c.Refused
		}
		return []string{c.Node, c.Transport, c.Peer, refused}
	case "guard":
		return []string{cmp.Or(c.Service, "no endpoint answers this server")}
	}
	return nil
}

// describeCondition returns an endpoint's status, followed by its weight if it is up and by the reason otherwise.
func standing(h client.Host) string {
	word, reason := Condition(h)
	switch {
	case word == wordUp:
		return fmt.Sprintf("%s, weight %d", word, h.Tags.Weight)
	case reason == "":
		return word
	default:
		return word + ": " + reason
	}
}

func filled(words []string) []string {
	var there []string
	for _, w := range words {
		if w != "" {
			there = append(there, w)
		}
	}
	return there
}
