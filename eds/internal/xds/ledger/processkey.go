package ledger

import (
	"net/netip"

	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// ProcessKey matches the load reports of a process with its subscriptions. It tells the Envoys of a reload apart, but not
// two Envoys on one machine that share a node ID and have no process ID.
type ProcessKey struct {
	node, processID string
	machine         netip.Addr
}

// NewProcessKey returns the key for the IDs in a client's node, and for its machine (see fleet.Party).
func NewProcessKey(node, processID string, machine netip.Addr) ProcessKey {
	return ProcessKey{sanitize.Shorten(node, MaxNode), sanitize.Clip(processID, maxProcessID), machine}
}

// processKey does not change once c is identified. The caller must hold Ledger.mu.
func (c *Account) processKey() ProcessKey { return ProcessKey{c.node, c.processID, c.machine} }

// HasProcess reports whether a process gets endpoints from this server. Its cost does not depend on the number of clients.
func (l *Ledger) HasProcess(key ProcessKey) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, transport := range []string{
		TransportDeltaADS, TransportADS, TransportEDS, TransportDeltaEDS, TransportREST, TransportRESTv2,
	} {
		if l.processes[process{key, transport}] > 0 {
			return true
		}
	}
	return false
}
