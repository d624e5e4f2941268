package api

import (
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/history"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

const (
	timelineBatchSize    = 10     // Audit entries are read in small batches, because they can contain long lists.
	maxTimelineEndpoints = 50_000 // Reading stops once the entries have contained this many endpoints.

	// rampStepAction is the action of a mark for a step that a ramp has taken by itself, which the audit log lacks.
	rampStepAction = "ramp step"
	// maxCommandDelay is how far apart a command and its effect can be, by the clocks of two servers.
	maxCommandDelay = 3 * time.Second
)

// timelineMarks returns the changes that operators have made since the given time. The console shows them as marks on its
// timeline. If service is not empty, it returns only the changes that concern that service.
func (a *apiHandler) timelineMarks(service string, since time.Time) ([]client.Mark, error) {
	marks, snap, cursor, endpointsRead := []client.Mark{}, a.Registry.Snapshot(), "", 0
	for {
		entries, err := a.Overrides.Audit(since, timelineBatchSize, cursor)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			cursor = e.ID
			endpointsRead += len(e.Override.Endpoints)
			isWanted := service == "" || concernsService(snap, e, service)
			if e.Action != override.Deregistered && isWanted && !repeatsRollback(e, marks) {
				marks = append(marks, markOf(snap, e))
			}
			if len(marks) == maxMarks {
				return marks, nil
			}
		}
		if len(entries) < timelineBatchSize || endpointsRead > maxTimelineEndpoints {
			return marks, nil
		}
	}
}

// repeatsRollback reports whether e is the rollback of the latest mark again. Each EDS server may decide on it at the same time.
func repeatsRollback(e override.AuditEntry, marks []client.Mark) bool {
	if e.Action != override.RampRolledBack || len(marks) == 0 {
		return false
	}
	latest := marks[len(marks)-1]
	return latest.Action == string(e.Action) && latest.Service == e.Override.Service && latest.At.Sub(e.At).Abs() <= maxCommandDelay
}

// withReleasedGuards gives each guard that an operator has released that cause, which the history cannot tell from others.
func withReleasedGuards(guards []client.StateChange, marks []client.Mark) []client.StateChange {
	for i, g := range guards {
		isRelease := func(m client.Mark) bool {
			return m.Action == string(override.Confirmed) && m.Service == g.Service && m.At.Sub(g.At).Abs() <= maxCommandDelay
		}
		if g.State == history.Released && slices.ContainsFunc(marks, isRelease) {
			guards[i].Cause = "an operator released it, so the endpoints that do not answer are removed"
		}
	}
	return guards
}

func markOf(snap *registry.Snapshot, e override.AuditEntry) client.Mark {
	mark := client.Mark{
		At:      e.At,
		Service: e.Override.Service,
		Action:  string(e.Action),
		Text:    describeAuditEntry(snap, e),
		Actor:   e.Override.Actor,
		Reason:  e.Override.Reason,
	}
	if e.IsExpiry() { // The entry has the author and the reason of the override.
		mark.Actor, mark.Reason = override.SystemActor, ""
	}
	return mark
}

// withRampSteps adds the history's entries about ramps to the marks, and sorts them with the newest first. A step that a
// command has caused only completes the mark of that command, which has its author.
func withRampSteps(marks []client.Mark, steps []client.StateChange) []client.Mark {
	for _, step := range slices.Backward(steps) {
		action, text := override.RampContinued, "ramp moved to "+step.Cause
		if step.State == history.RolledBack {
			action, text = override.RampRolledBack, "ramp rolled back to "+step.Cause
		}
		command := -1
		for i, m := range slices.Backward(marks) {
			isUnmatched := m.Action == string(action) && m.Text == m.Action
			if isUnmatched && m.Service == step.Service && m.At.Sub(step.At).Abs() <= maxCommandDelay {
				command = i
				break
			}
		}
		switch {
		case command >= 0:
			marks[command].Text = text
		case step.State == history.NextStep:
			marks = append(marks, client.Mark{
				At:      step.At,
				Service: step.Service,
				Action:  rampStepAction,
				Text:    text,
				Actor:   override.SystemActor,
			})
		}
	}
	slices.SortStableFunc(marks, func(a, b client.Mark) int { return b.At.Compare(a.At) })
	return marks[:min(len(marks), maxMarks)]
}

// concernsService reports whether a change can affect a service. A route affects the services that it leads to, before or
// after the change, and the drain of a machine or a zone those that have or had an endpoint there. Any other change without a
// service can affect them all.
func concernsService(snap *registry.Snapshot, e override.AuditEntry, service string) bool {
	targets := e.Override.To
	if e.Before != nil {
		targets = slices.Concat(targets, e.Before.To)
	}
	if len(targets) > 0 {
		return slices.ContainsFunc(targets, func(t override.Target) bool { return t.Service == service })
	}
	if selection := e.Override.Selection(); selection != nil {
		s, _ := snap.Find(service)
		isSelected := func(ep *registry.Endpoint) bool { return selection.Matches(&ep.Endpoint) }
		return slices.ContainsFunc(s.Endpoints, isSelected) || slices.ContainsFunc(s.Departed, isSelected)
	}
	return e.Override.Service == "" || e.Override.Service == service
}

// describeAuditEntry returns a short description of an audit log entry.
func describeAuditEntry(snap *registry.Snapshot, e override.AuditEntry) string {
	switch e.Action {
	case override.Created, override.Changed, override.Restored:
		return describeMarkedOverride(snap, e.Override)
	case override.Revoked, override.Expired, override.Overtaken:
		if e.Before != nil { // A tombstone has no values, so describe the previous override.
			return describeOverride(snap, *e.Before) + " " + string(e.Action)
		}
		return e.Override.Key.Name() + " " + string(e.Action)
	case override.Confirmed:
		return "guard released"
	default:
		return strings.TrimSpace(string(e.Action) + " " + e.Key)
	}
}

// describeMarkedOverride is like describeOverride, but includes the shares with which a split begins.
func describeMarkedOverride(snap *registry.Snapshot, o override.Override) string {
	switch {
	case o.Split == nil:
		return describeOverride(snap, o)
	case o.Split.Ramp != nil:
		return "ramp started with " + o.Split.AtStep(0).String()
	default:
		return "split " + o.Split.String()
	}
}
