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
				Text: fmt.Sprintf("EDS server %s does not respond: it is down, cut off from the network, "+
					"or running an older version", o.Address),
				Command: "rollcall members",
			})
		case !o.Agrees:
			text := fmt.Sprintf("EDS server %s sends its Envoys different endpoints than this server does", o.Address)
			if o.IsLegacy && slices.ContainsFunc(snap.Members, func(m *fleet.Member) bool {
				return m.Registered.By != ""
			}) {
				text += ": it runs an older release that does not support HTTP registration; upgrade it"
			}
			s.addProblem(KindServerDisagrees,
				client.Finding{Name: o.Address, Text: text, Command: "rollcall status --at " + o.ID.String()})
		}
		if o.Reached && o.Offset.Abs() > maxClockOffset {
			s.addProblem(KindClockSkew, client.Finding{
				Name: o.Address,
				Text: fmt.Sprintf("the clock of EDS server %s is off by %s, so overrides will expire at different "+
					"times; check NTP", o.Address, roundDuration(o.Offset.Abs())),
			})
		}
	}
}
