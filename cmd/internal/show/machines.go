package show

import (
	"io"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// Machines writes a row for each machine that has joined the fleet.
func Machines(w io.Writer, now time.Time, machines []client.Machine) error {
	t := newTable("NAME", "ROLE", "ADDRESS", "JOINED", "INVITATION", "CERTIFICATE ENDS", "KEY")
	for _, m := range machines {
		until := m.Until.In(now.Location()).Format(time.DateOnly)
		switch {
		case m.Revoked != nil:
			until = "revoked by " + m.RevokedBy
		case !m.Left.IsZero():
			until = "left on " + m.Left.In(now.Location()).Format(time.DateOnly)
		case m.Until.Before(now):
			until = "expired on " + until
		}
		t.addRow(m.Name, describeRole(m.Role, m.HTTPS), m.Address, m.Joined.In(now.Location()).Format(time.DateTime),
			m.Invitation, until, m.Key[:min(8, len(m.Key))])
	}
	_, err := t.WriteTo(w)
	return err
}

// describeRole marks the role of a machine that may receive the sites' private keys.
func describeRole(role string, hasHTTPS bool) string {
	if hasHTTPS {
		return role + "+https"
	}
	return role
}
