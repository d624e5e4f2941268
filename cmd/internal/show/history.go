package show

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// History writes a row for each state change, with its cause below it. All times are in the time zone of now, which the
// header shows. withService adds the SERVICE column.
func History(w io.Writer, now time.Time, changes []client.StateChange, named bool) error {
	zone, offset := now.Zone()
	t := newTable(keep(named, "AT ("+zone+")", "SERVICE", "ENDPOINT", "ID", "STATE", "SERVED")...)
	for _, c := range changes {
		about, served, state := "("+c.Kind+")", "no", c.State
		if c.Host.IsValid() {
			about = c.Host.String()
			state, _ = Condition(client.Host{State: c.State, Served: c.Served, Cause: c.Cause})
		}
		if c.Served {
			served = "yes"
		}
		t.row(keep(named, c.At.In(time.FixedZone(zone, offset)).Format(time.Stamp), c.Service, about, short(c.ID), state, served)...)
		t.note(strings.Join(filled([]string{c.Cause, exposure(c.Exposure)}), "; "))
	}
	_, err := t.WriteTo(w)
	return err
}

// historyRow returns cells, without the second one (the service) unless withService is set.
func keep(named bool, cells ...string) []string {
	if named {
		return cells
	}
	return append(cells[:1], cells[2:]...)
}

// describeExposure describes how long Envoys took to acknowledge the removal of an endpoint, which is how long they
// could still send requests to it.
func exposure(e *client.Exposure) string {
	switch {
	case e == nil || e.Clients == 0:
		return ""
	case e.Clients == 1:
		return fmt.Sprintf("acknowledged by 1 Envoy after %d ms", e.MedianMS)
	}
	var said strings.Builder
	fmt.Fprintf(&said, "acknowledged by %d Envoys, median %d ms", e.Clients, e.MedianMS)
	for _, slow := range e.Worst {
		if slow.MS > e.MedianMS {
			fmt.Fprintf(&said, ", %s after %d ms", slow.Node, slow.MS)
		}
	}
	return said.String()
}
