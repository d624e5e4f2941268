package eds

import (
	"net/netip"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
)

// machineNameTTL is how long the index of machine names is reused. Thousands of streams can open within a second.
const machineNameTTL = time.Second

// machineNames finds the machine that joined the fleet from an address. It is safe for concurrent use.
type machineNames struct {
	list func() []joinserver.Machine

	mu      sync.Mutex
	byAddr  map[netip.Addr]string
	builtAt time.Time
}

// lookup returns "" if no machine has the address, or if several share it.
func (n *machineNames) lookup(addr netip.Addr) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Since(n.builtAt) >= machineNameTTL {
		n.byAddr, n.builtAt = make(map[netip.Addr]string), time.Now()
		for _, m := range n.list() {
			if !m.RevokedAt.IsZero() {
				continue
			}
			if name, taken := n.byAddr[m.Address]; taken && name != m.Name {
				m.Name = ""
			}
			n.byAddr[m.Address] = m.Name
		}
	}
	return n.byAddr[addr]
}
