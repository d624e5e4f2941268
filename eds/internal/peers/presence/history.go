package presence

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/history"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// LostEnvoys returns a history entry for each Envoy that is cut off, or that has had the time to move from an unreachable
// server and has not done so. An Envoy can be listed for both reasons.
func (t *Tracker) LostEnvoys(now time.Time) (entries []client.StateChange) {
	add := func(key ledger.ClientKey, since time.Time, cause string) {
		if key.Kind == ledger.KindEnvoy {
			entries = append(entries, client.StateChange{At: since, Kind: history.KindEnvoy, Envoy: key.Name(), State: history.Lost, Cause: cause})
		}
	}
	servers := t.opts.Roster.Servers()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, listed := range servers {
		if now.Before(listed.FailoverEnd()) {
			continue
		}
		for _, a := range t.strandedAt(listed) {
			add(a.ClientKey, listed.StoppedAt, "it has not moved from the unreachable EDS server "+listed.Gossip.String())
		}
	}
	for _, a := range t.mergeCutOff((*absence).isReported) {
		if a.Unconnected {
			add(a.ClientKey, a.Since, "it runs, but is not connected to any EDS server")
		} else {
			add(a.ClientKey, a.Since, "it stopped responding, and has not reconnected to any EDS server")
		}
	}
	return entries
}

// IsConnected reports whether a running server has the Envoy that a history entry names.
func (t *Tracker) IsConnected(name string) bool {
	addr, _ := netip.ParseAddr(name[strings.LastIndexByte(name, '@')+1:]) // No Envoy has the zero address.
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.lookUp().byAddr[addr], func(l listed) bool { return l.isConnected() && l.Name() == name })
}
