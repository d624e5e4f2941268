package show

import (
	"fmt"
	"io"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
)

// Selected writes the override for a selector, and how many of the matching endpoints are in service. A selector
// matches endpoints across all services, for example all those in one zone.
func Selected(w io.Writer, now time.Time, s client.Selected) error {
	verb := "are"
	if s.Of == 1 {
		verb = "is"
	}
	_, err := fmt.Fprintf(w, "%s: %s\n%d of %s %s served\n", client.Printable(s.Selector.String()),
		Override(now, s.Override), s.Served, plural.Count(s.Of, "such endpoint"), verb)
	return err
}

// writeSelectorPreview writes the effect of an override that selects endpoints across all services.
func writeSelectorPreview(w io.Writer, p client.Preview, tense Tense) error {
	if _, err := fmt.Fprintln(w, client.Printable(fmt.Sprintf("%s: %s in all services; %s %s",
		p.Selector, plural.Count(p.Of, "endpoint"), plural.Count(len(p.Changes), "service"),
		tense.choose("would change", "changed")))); err != nil {
		return err
	}
	return writeServiceChanges(w, p.Changes, tense)
}
