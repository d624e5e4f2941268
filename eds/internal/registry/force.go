package registry

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
)

// ignoresForce reports whether a force has no effect on ep if it has the given state. A force overrules what is known
// about a process's health. Once the process has exited, any other program may have its port. An address that an
// operator has listed with a probe stands for no particular process.
func (ep *Endpoint) ignoresForce(state string) bool {
	hasExited := state == StateLeft || state == StateDead
	return ep.HasLostPort || (hasExited && !ep.Probe)
}

// IsForced reports whether ep has a force that takes effect.
func (ep *Endpoint) IsForced() bool { return ep.hasForce() && !ep.ignoresForce(ep.State) }

func (ep *Endpoint) hasForce() bool { return ep.Override != nil && ep.Override.State == override.Force }

// DescribeIgnoredForce explains why a force does not put ep in service, and what to do instead. It returns "" unless ep
// has a force that it ignores.
func (s Service) DescribeIgnoredForce(ep *Endpoint) string {
	switch {
	case !ep.hasForce() || ep.IsForced():
		return ""
	case ep.HasLostPort:
		return fmt.Sprintf("the force has no effect, because another container may have its port by now; "+
			"if the container still answers there, you can replace all other endpoints with it: rollcall pin %s",
			shellword.Join([]string{s.Name, ep.Addr.String()}))
	default:
		return "the force has no effect until a process registers this address again, because another program may " +
			"have its port by now"
	}
}
