package show

import (
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// formatSplit formats a split in the syntax of rollcall split.
func groups(s client.Split) string {
	var parts []string
	for _, value := range slices.Sorted(maps.Keys(s.Shares)) {
		parts = append(parts, fmt.Sprintf("%s=%s:%s", s.Tag, value, exactly(s.Shares[value])))
	}
	if s.Rest != nil {
		parts = append(parts, "rest:"+exactly(*s.Rest))
	}
	if s.Overflow {
		parts = append(parts, "with overflow")
	}
	if len(s.Ramp) > 0 {
		parts = append(parts, fmt.Sprintf("on a ramp to %s", exactly(s.Ramp[len(s.Ramp)-1].Share)))
	}
	return strings.Join(parts, " ")
}

func exactly(percent float64) string { return strconv.FormatFloat(percent, 'f', -1, 64) + "%" }

// describeSplitDeviation describes where the actual shares differ from the configured ones, or returns "" if they
// match.
func reached(s client.Shared) string {
	var said []string
	for _, g := range s.Groups {
		switch off := g.Reached - g.Share; {
		case g.Share > 0 && g.Served == 0:
			said = append(said, g.Name+" has no endpoint in service")
		case off > 0.1 || off < -0.1:
			said = append(said, fmt.Sprintf("%s gets %s", g.Name, exactly(g.Reached)))
		}
	}
	if s.Dropped > 0 {
		said = append(said, exactly(s.Dropped)+" of the requests fail")
	}
	return strings.Join(said, ", ")
}

// Ramp describes the progress of a ramp, which is a split that changes one group's share in timed steps.
func Ramp(now time.Time, r client.Ramp) string {
	said := fmt.Sprintf("step %d of %d", r.Step, r.Of)
	switch r.State {
	case "back":
		said = "taken back"
	case "paused":
		said = "paused at " + said
	}
	if r.Actor != "" {
		said += " by " + r.Actor
	}
	if r.State == "running" {
		said += ", the next in " + age(now, r.Next)
	}
	if r.Reason != "" {
		said += ": " + r.Reason
	}
	return client.Printable(said)
}

func splitTable(w io.Writer, s client.Shared) error {
	t := newTable("GROUP", "SHARE", "ENDPOINTS")
	for _, g := range s.Groups {
		t.row(g.Name, exactly(math.Round(100*g.Reached)/100), fmt.Sprint(g.Served))
	}
	if _, err := t.WriteTo(w); err != nil || s.Dropped == 0 {
		return err
	}
	_, err := fmt.Fprintf(w, "%s of the requests would fail, since a group has no endpoint in service: with --overflow the others get them\n", exactly(s.Dropped))
	return err
}
