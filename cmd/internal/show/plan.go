package show

import (
	"fmt"
	"io"

	"github.com/rollcall-fleet/rollcall/client"
)

// Plan writes the steps and the conflicts of applying a file of overrides, and their effect on each service.
func Plan(w io.Writer, p client.Preview) error {
	t := newTable("ACTION", "SERVICE", "ABOUT", "OVERRIDE", "NOW", "BY", "REASON")
	for _, s := range p.Plan.Steps {
		step(t, s.Action, s)
	}
	for _, s := range p.Plan.Conflicts {
		step(t, "conflict", s)
		t.paint(red)
	}
	if len(p.Plan.Steps)+len(p.Plan.Conflicts) > 0 {
		if _, err := t.WriteTo(w); err != nil {
			return err
		}
	}
	return changes(w, p.Changes)
}

func step(t *table, action string, s client.PlanStep) {
	o, then, now, by := s.After, "", "", ""
	if s.Before != nil {
		if now, by = what(*s.Before), s.Before.Actor; now == "" {
			now = "revoked"
		}
	}
	if o == nil {
		o = s.Before
	} else if then = what(*o); then == now && action == "change" {
		now = "other details" // Only the hosts, the expiry or the reason differ.
	}
	t.row(action, o.Service, host(*o), then, now, by, o.Reason)
}

// writeServiceChanges writes how many endpoints each service has in service now, and would have after the change.
func changes(w io.Writer, list []client.Preview) error {
	if len(list) == 0 {
		return nil
	}
	t := newTable("SERVICE", "SERVED NOW", "SERVED THEN", "OF", "CLIENTS")
	for _, c := range list {
		t.row(c.Service, fmt.Sprint(c.Served.Before), fmt.Sprint(c.Served.After), fmt.Sprint(c.Of), fmt.Sprint(c.Clients))
	}
	_, err := t.WriteTo(w)
	return err
}

// PlanSummary summarizes a plan in one line. It uses the past tense if done is set.
func Outcome(p client.Plan, done bool) string {
	counts := make(map[string]int)
	for _, s := range p.Steps {
		counts[s.Action]++
	}
	said := ""
	for _, a := range []struct{ action, done string }{{"create", "created"}, {"change", "changed"}, {"revoke", "revoked"}, {"take", "taken over"}} {
		how := "to " + a.action
		if done {
			how = a.done
		}
		if n := counts[a.action]; n > 0 {
			said += fmt.Sprintf("%d %s, ", n, how)
		}
	}
	if n := len(p.Conflicts); n > 0 {
		said += counted(n, "conflict") + ", "
	}
	if said == "" {
		said = "nothing to change, "
	}
	return fmt.Sprintf("%s%d as in the file", said, p.Same)
}
