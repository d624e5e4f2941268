package show

import (
	"fmt"
	"io"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// SiteCertificates writes a row for each host that has or needs an automatic certificate, with its last error below.
func SiteCertificates(w io.Writer, now time.Time, list []client.SiteCertificate) error {
	if len(list) == 0 {
		_, err := fmt.Fprintln(w, "no host needs a certificate: that takes a route, and an Envoy that runs with --https")
		return err
	}
	format := func(t time.Time) string { return t.In(now.Location()).Format("2006-01-02 15:04") }
	t := newTable("HOST", "EXPIRES", "NEXT RENEWAL", "ENVOYS")
	for _, c := range list {
		expires, next := "no certificate", format(c.NextOrder)
		if c.Serial != "" {
			expires = format(c.Expires)
		}
		switch {
		case c.NextOrder.IsZero():
			next = "never, it is not used"
		case c.IsOrdering:
			next = "in progress"
		case !c.NextOrder.After(now):
			next = "due"
		}
		t.addRow(c.Host, expires, next, fmt.Sprintf("%d/%d", c.Envoys.Have, c.Envoys.Of))
		if c.LastError != "" {
			t.setColour(yellow)
			t.setNote(c.LastError)
		}
	}
	_, err := t.WriteTo(w)
	return err
}
