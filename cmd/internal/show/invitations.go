package show

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// Invitations writes a row for each invitation, with times in now.Location().
func Invitations(w io.Writer, now time.Time, invitations []client.OpenInvitation) error {
	if len(invitations) == 0 {
		_, err := fmt.Fprintln(w, "there are no open invitations")
		return err
	}
	t := newTable("ID", "ROLE", "USED", "FROM", "EXPIRES", "BY", "SERVER")
	for _, i := range invitations {
		t.addRow(i.ID, describeRole(i.Role, i.HTTPS), fmt.Sprintf("%d of %d", len(i.UsedBy), i.Uses), cmp.Or(i.From, "anywhere"),
			i.Until.In(now.Location()).Format(time.DateTime), i.CreatedBy, i.Server)
	}
	_, err := t.WriteTo(w)
	return err
}
