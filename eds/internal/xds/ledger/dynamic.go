package ledger

import "time"

// HasDynamicEnvoys reports whether any client subscribes to the clusters of all services, as Envoys with --dynamic do.
func (l *Ledger) HasDynamicEnvoys() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.activeClients(time.Now()) {
		if c.AllClusters.Load() {
			return true
		}
	}
	return false
}
