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

// formatSplit formats a split in the syntax of `rollcall split`. A split divides a service's traffic between groups of
// endpoints by the value of a tag, as in "version=1:90% version=2:10%".
func formatSplit(s client.Split) string {
	var parts []string
	for _, value := range slices.Sorted(maps.Keys(s.Shares)) {
		parts = append(parts, fmt.Sprintf("%s=%s:%s", s.Tag, value, exactPercent(s.Shares[value])))
	}
	if s.Rest != nil {
		parts = append(parts, "rest:"+exactPercent(*s.Rest))
	}
	if s.Overflow {
		parts = append(parts, "with overflow")
	}
	if len(s.Ramp) > 0 {
		parts = append(parts, fmt.Sprintf("on a ramp to %s", exactPercent(s.Ramp[len(s.Ramp)-1].Share)))
	}
	return strings.Join(parts, " ")
}

func exactPercent(percent float64) string { return strconv.FormatFloat(percent, 'f', -1, 64) + "%" }

// describeSplitDeviation describes where the actual shares differ from the configured ones, or returns "" if they
// match.
func describeSplitDeviation(s client.Shared) string {
	if s.Ramp != nil && s.Ramp.Finished {
		return ""
	}
	var text []string
	for _, g := range s.Groups {
		switch deviation := g.Reached - g.Share; {
		case g.Share > 0 && g.Served == 0:
			text = append(text, g.Name+" has no endpoint in service")
		case deviation > 0.1 || deviation < -0.1:
			text = append(text, fmt.Sprintf("%s gets %s", g.Name, exactPercent(g.Reached)))
		}
	}
	if s.Dropped > 0 {
		text = append(text, exactPercent(s.Dropped)+" of the requests fail")
	}
	return strings.Join(text, ", ")
}

// Ramp describes the progress of a ramp, which is a split that changes one group's share in timed steps.
func Ramp(now time.Time, r client.Ramp) string {
	if r.Finished {
		return "finished, so it has no effect any more"
	}
	text := fmt.Sprintf("step %d of %d", r.Step, r.Of)
	switch r.State {
	case "back":
		text = "rolled back"
	case "paused":
		text = "paused at " + text
	}
	if r.Actor != "" {
		text += " by " + r.Actor
	}
	if r.State == "running" && r.Waiting == "" {
		text += ", next step in " + age(now, r.Next)
	}
	if r.Reason != "" {
		text += ": " + r.Reason
	}
	if r.Waiting != "" {
		text += "; waiting for a healthy endpoint to roll back to, because " + r.Waiting
	}
	if !r.UntestedSince.IsZero() {
		text += "; Envoys have reported no request to its group since counting began " + age(now, r.UntestedSince) + " ago"
	}
	return client.Printable(text)
}

func writeSplitTable(w io.Writer, s client.Shared, tense Tense) error {
	t := newTable("GROUP", "SHARE", "ENDPOINTS")
	for _, g := range s.Groups {
		t.addRow(g.Name, exactPercent(math.Round(100*g.Reached)/100), fmt.Sprint(g.Served))
	}
	if _, err := t.WriteTo(w); err != nil || s.Dropped == 0 {
		return err
	}
	_, err := fmt.Fprintf(w, "%s of the requests %s, because a group has no endpoint in service: use "+
		"--overflow to send them to the other groups\n", exactPercent(s.Dropped), tense.choose("would fail", "now fail"))
	return err
}
