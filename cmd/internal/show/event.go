package show

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// Event formats an event as one line that starts with the given timestamp.
func Event(timestamp time.Time, e client.Event) string {
	c, err := e.Changed()
	if err != nil {
		return client.Printable(fmt.Sprintf("%s %-8s %s", timestamp.Format(time.TimeOnly), e.Name, e.Data))
	}
	return eventLine(timestamp, e.Name, c.Change, eventDetails(timestamp, e.Name, c)...)
}

// Endpoint formats the current state of an endpoint like an event line, with the given timestamp.
func Endpoint(timestamp time.Time, service string, h client.Host) string {
	return eventLine(timestamp, "endpoint", "is", service, h.Addr().String(), shortID(h.ID), describeCondition(h))
}

func eventLine(timestamp time.Time, kind, change string, details ...string) string {
	parts := append([]string{timestamp.Format(time.TimeOnly), fmt.Sprintf("%-8s %-7s", kind, change)}, details...)
	return client.Printable(strings.Join(nonEmpty(parts), " "))
}

// eventDetails returns the parts of an event line that follow the kind and the change.
func eventDetails(now time.Time, kind string, c client.Changed) []string {
	switch kind {
	case "endpoint":
		condition := ""
		if c.Change != "removed" {
			condition = describeCondition(client.Host{
				State:     c.State,
				Served:    c.Served,
				Condition: c.Condition,
				Cause:     c.Cause,
				Tags:      client.Tags{Weight: c.Weight},
			})
		}
		return []string{c.Service, c.Addr().String(), shortID(c.ID), condition}
	case "override":
		o := overrideFromEvent(c)
		text := summarizeOverride(o)
		if c.Change != "removed" && c.Change != "expired" {
			text = Override(now, &o)
		}
		return []string{c.Service, cmp.Or(c.Host, c.Route, c.Selector.String(), "list"), text}
	case "member":
		admission := c.Quarantine
		if c.Pending {
			admission = "(being verified)"
		}
		return []string{
			shortID(c.ID), c.Role, c.Service, c.Address, livenessLabel(c.Liveness, c.Late), c.State, admission,
		}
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
func describeCondition(h client.Host) string {
	status, reason := DisplayStatus(h)
	if h.Condition == "" && !h.Served { // The state alone does not show a drain.
		status += ", not served"
	}
	switch {
	case h.Condition == client.ConditionUp:
		return fmt.Sprintf("%s, weight %d", status, h.Tags.Weight)
	case reason == "":
		return status
	default:
		return status + ": " + reason
	}
}

func nonEmpty(words []string) []string {
	var result []string
	for _, w := range words {
		if w != "" {
			result = append(result, w)
		}
	}
	return result
}
