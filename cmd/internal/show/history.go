package show

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// History writes a row for each change of state, and below it the cause. All times are in
// the zone of now, which the header names. Services are named when there may be several.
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

// keep leaves out the second cell unless services are named.
func keep(named bool, cells ...string) []string {
	if named {
		return cells
	}
	return append(cells[:1], cells[2:]...)
}

// exposure says for how long Envoys could still use an endpoint.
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
