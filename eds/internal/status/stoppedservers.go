package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// rebootPeriod is how long a joined EDS server may stay away after a clean shutdown.
const rebootPeriod = 2 * time.Minute

// overdueServers returns the missing servers that are a problem. A server that has not settled may just not have found
// the others yet.
func overdueServers(in Input) []roster.Missing {
	if !in.Snapshot.Knowledge.HasSettled() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(in.MissingServers), func(m roster.Missing) bool {
		return !m.StoppedAt.IsZero() && in.Now.Sub(m.StoppedAt) < rebootPeriod
	})
}

// checkStoppedServers reports the servers that have shut down and not returned. checkServers reports the lost ones.
func (s *statusBuilder) checkStoppedServers(in Input) {
	for _, m := range overdueServers(in) {
		if m.StoppedAt.IsZero() {
			continue
		}
		f := dismissible(finding.KindServerAway, client.Finding{
			Name:    m.Address.String(),
			Since:   m.StoppedAt,
			Because: s.causes.keyForMachineAt(m.Address.String()),
			Symptom: fmt.Sprintf("EDS server %s shut down %s ago and has not returned",
				m.Address, roundDuration(in.Now.Sub(m.StoppedAt))),
			Advice:  "start rollcall-eds there",
			Command: "rollcall machines",
		})
		offerRevocation(&f, revokeCommand(in, m))
		s.addProblem(finding.KindServerAway, f)
	}
}

// offerRevocation makes the result of revokeCommand the command that ends f.
func offerRevocation(f *client.Finding, command string) {
	f.IfIntended, f.Caveat = command, ""
	if command != "" {
		f.Caveat = "not if it is only cut off, because this locks the machine out and removes its endpoints"
	}
}

// revokeCommand returns the command that removes the machine of a missing server. It returns "" if the machine has not
// joined, or if anything still runs there, because a revocation also removes the machine's endpoints.
func revokeCommand(in Input, m roster.Missing) string {
	if m.JoinedAs == "" || showsSignsOfLife(in, m.Address.Addr()) {
		return ""
	}
	return "rollcall machines revoke " + shellQuote(sanitize.Clean(m.JoinedAs))
}
