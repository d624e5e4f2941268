package ledger

import "time"

// CountDynamicEnvoys returns how many clients subscribe to the clusters of all services, as Envoys with --dynamic do.
func (l *Ledger) CountDynamicEnvoys() (count int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.activeClients(time.Now()) {
		if c.AllClusters.Load() {
			count++
		}
	}
	return count
}
