package show

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// History writes a row for each state change, with its cause below it. Times are shown in now.Location(), and the
// header names that zone. withService adds the SERVICE column.
func History(w io.Writer, now time.Time, changes []client.StateChange, withService bool) error {
	zone, offset := now.Zone()
	t := newTable(historyRow(withService, "AT ("+zone+")", "SERVICE", "ENDPOINT", "ID", "STATE", "SERVED")...)
	for _, c := range changes {
		// A change to a whole service or to a guard has no host, so the ENDPOINT column shows its kind instead.
		subject, served, state, reason := "("+c.Kind+")", "no", c.State, c.Cause
		if c.Host.IsValid() {
			subject = c.Host.String()
			state, reason = DisplayStatus(client.Host{State: c.State, Condition: c.Condition, Cause: c.Cause, Failing: c.Failing})
		}
		if c.Envoy != "" {
			subject = "(Envoy " + c.Envoy + ")"
		}
		if c.Server != "" {
			subject = "(EDS server " + c.Server + ")"
		}
		if c.Served {
			served = "yes"
		}
		t.addRow(historyRow(withService, c.At.In(time.FixedZone(zone, offset)).Format(time.Stamp),
			c.Service, subject, shortID(c.ID), state, served)...)
		t.setNote(strings.Join(nonEmpty([]string{reason, describeRemovalDelay(c.Exposure)}), "; "))
	}
	_, err := t.WriteTo(w)
	return err
}

// historyRow returns cells, without the second one (the service) unless withService is set.
func historyRow(withService bool, cells ...string) []string {
	if withService {
		return cells
	}
	return append(cells[:1], cells[2:]...)
}

// describeRemovalDelay describes how long Envoys took to acknowledge the removal of an endpoint, which is how long they
// could still send requests to it.
func describeRemovalDelay(e *client.Exposure) string {
	switch {
	case e == nil || e.Clients == 0:
		return ""
	case e.Clients == 1:
		return fmt.Sprintf("acknowledged by 1 Envoy after %d ms", e.MedianMS)
	}
	var text strings.Builder
	fmt.Fprintf(&text, "acknowledged by %d Envoys, median %d ms", e.Clients, e.MedianMS)
	for _, slow := range e.Worst {
		if slow.MS > e.MedianMS {
			fmt.Fprintf(&text, ", %s after %d ms", slow.Node, slow.MS)
		}
	}
	return text.String()
}
