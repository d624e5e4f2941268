package operator

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// surveyTimeout limits how long a revocation, which may be urgent, waits for the lists in a revocationSurvey.
const surveyTimeout = 3 * time.Second

// revocationSurvey holds what a revocation may affect. It is read beforehand, because a cancelled invitation is no longer
// listed, and a machine that has revoked itself can read nothing.
type revocationSurvey struct {
	invitations  []client.OpenInvitation
	overrides    []client.Override
	isIncomplete bool
}

func surveyBeforeRevocation(ctx context.Context, c *client.Client) revocationSurvey {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	overrides, overridesErr := c.Overrides(ctx, "")
	open, invitationsErr := c.Invitations(ctx)
	return revocationSurvey{
		invitations:  open.Value.Invitations,
		overrides:    overrides.Value,
		isIncomplete: overridesErr != nil || invitationsErr != nil || len(open.Value.Unreachable) > 0,
	}
}

// warnings describes what the revocation of m means for the machines that come after it.
func (s revocationSurvey) warnings(m client.Machine) (warnings []string) {
	for _, i := range s.invitations {
		if strings.HasPrefix(m.Invitation, i.ID+" ") || i.CreatedBy == m.Name {
			warnings = append(warnings, fmt.Sprintf("the invitation %s is cancelled, because %s knows its token: "+
				"run rollcall invite for the machines that have yet to join", i.ID, m.Name))
		}
	}
	for _, o := range s.overrides {
		if target, ok := drainedPartOf(m, o); ok {
			warnings = append(warnings, fmt.Sprintf("%s stays drained, also for a machine that replaces %s: "+
				"to end the drain, run rollcall undo %s", target, m.Name, o.ID))
		}
	}
	if s.isIncomplete {
		warnings = append(warnings, "not every EDS server answered, so check rollcall invitations and rollcall overrides: "+
			"any invitation that "+m.Name+" has created or used is cancelled")
	}
	return warnings
}

// drainedPartOf returns what o keeps out of service by the address or name of m, and false if there is nothing.
func drainedPartOf(m client.Machine, o client.Override) (string, bool) {
	if !takesOut(o.State) {
		return "", false
	}
	if addr, err := netip.ParseAddrPort(o.Host); err == nil {
		return o.Service + " at " + o.Host, addr.Addr().String() == m.Address
	}
	if _, machine, isContainer := strings.Cut(o.Host, "@"); isContainer {
		return o.Service + " " + o.Host, machine == m.Name
	}
	isByAddress := m.Address != "" && o.Selector["ip"] == m.Address
	return o.Selector.String(), isByAddress || o.Selector[machineCondition] == m.Name
}
