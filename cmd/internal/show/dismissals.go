package show

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// Dismissals writes a row for each lasting dismissal.
func Dismissals(w io.Writer, now time.Time, list []client.LastingDismissal) error {
	if len(list) == 0 {
		_, err := fmt.Fprintln(w, "no lasting dismissals")
		return err
	}
	t := newTable("KIND", "SERVICE", "NAME", "AGE", "BY", "REASON")
	for _, d := range list {
		t.addRow(d.Kind, d.Service, d.Name, age(now, d.At), d.Actor, d.Reason)
	}
	_, err := t.WriteTo(w)
	return err
}

// UndoneDismissals writes a line for each lasting dismissal that was ended.
func UndoneDismissals(w io.Writer, list []client.LastingDismissal) error {
	for _, d := range list {
		subject := strings.Join(nonEmpty([]string{d.Kind, d.Service, d.Name}), " ")
		if _, err := fmt.Fprintln(w, "no longer dismissed: "+client.Printable(subject)); err != nil {
			return err
		}
	}
	return nil
}
