package agentserver

import (
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
)

// An agent is identified by its machine's address. When this server's machine moves from loopback to a real address, its
// restarted agent therefore looks like a new one. The old registrations would keep passing this server's checks, and
// would be sent to Envoys on other machines, which cannot reach them.

// endLoopbackRegistrations ends each old registration as soon as its process is served at the new address, so that the
// service is never without an endpoint. It does not wait for a process that the agent no longer lists. The caller holds
// mu.
func (a *agent) endLoopbackRegistrations() {
	var waiting []regstore.Registration
	for _, r := range a.onLoopback {
		if a.awaitsReplacement(r) {
			waiting = append(waiting, r)
		} else {
			a.observe(probe.Key{ID: r.ID, Addr: r.Addr}, regstore.AgentMoved)
		}
	}
	a.onLoopback = waiting
}

// awaitsReplacement reports whether the process that r registered has an endpoint that is not served yet. The caller
// holds mu.
func (a *agent) awaitsReplacement(r regstore.Registration) bool {
	for addr, ep := range a.endpoints {
		_, isUndecided := a.undecided[addr]
		isServed := ep.release != nil && !isUndecided
		if !isServed && strings.HasPrefix(r.Instance, ep.instance) {
			return true
		}
	}
	return false
}
