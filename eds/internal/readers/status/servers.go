package status

import (
	"fmt"
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// checkServers lists the other EDS servers, and reports those that are unreachable, serve different endpoints or have
// clock skew.
func (s *statusBuilder) checkServers(snap *registry.Snapshot, servers []Server) {
	for _, o := range servers {
		s.Servers = append(s.Servers, client.Peer{
			ID:      o.ID.String(),
			Address: o.Address,
			API:     o.API,
			Reached: o.Reached,
			Agrees:  o.Agrees,
			Offset:  o.Offset.Milliseconds(),
		})
		switch {
		case !o.Reached:
			s.addProblem(KindServerUnreachable, client.Finding{
				Name:    o.Address,
				Because: s.causes.keyForMachineAt(o.Address),
				Text:    fmt.Sprintf("EDS server %s does not answer this one: it is down, cut off, or of an earlier version", o.Address),
				Command: "rollcall members",
			})
		case !o.Agrees:
			text := fmt.Sprintf("EDS server %s gives its Envoys other endpoints than this one", o.Address)
			if o.IsLegacy && slices.ContainsFunc(snap.Members, func(m *fleet.Member) bool { return m.Registered.By != "" }) {
				text += ": it is of an earlier release, which knows no program that has registered by a request; upgrade it"
			}
			s.addProblem(KindServerDisagrees, client.Finding{Name: o.Address, Text: text, Command: "rollcall status --at " + o.ID.String()})
		}
		if o.Reached && o.Offset.Abs() > maxClockOffset {
			s.addProblem(KindClockSkew, client.Finding{
				Name: o.Address,
				Text: fmt.Sprintf("the clock of EDS server %s is %s off: overrides end at different moments", o.Address, roundDuration(o.Offset.Abs())),
			})
		}
	}
}
