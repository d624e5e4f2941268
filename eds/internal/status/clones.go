package status

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
)

// Clone describes a machine whose key is in use on several machines at once.
type Clone struct {
	Name      string
	Addresses []netip.Addr
	Since     time.Time
}

// checkClones reports machines that share a key, because none of them can be revoked without the others.
func (s *statusBuilder) checkClones(clones []Clone) {
	for _, c := range clones {
		addresses := make([]string, len(c.Addresses))
		for i, addr := range c.Addresses {
			addresses[i] = addr.String()
		}
		s.addProblem(finding.KindClonedMachine, dismissible(finding.KindClonedMachine, client.Finding{
			Name:  c.Name,
			Since: c.Since,
			Symptom: fmt.Sprintf("the machines at %s share the key of %s, as cloned machines do",
				strings.Join(addresses, " and "), c.Name),
			Advice:  "on each copy, run `rollcall leave` and join with a new invitation",
			Command: "rollcall machines",
		}))
	}
}
