package ledger

import "slices"

// Rollout reports how many clients of a service have acknowledged its latest change (NumAcked), and how many clients it
// has (Total).
type Rollout struct {
	Service         string
	Push            uint64 // Push is the sequence number of that change.
	NumAcked, Total int
	Behind          []string // Behind lists the node IDs of the other clients, sorted and limited to maxLaggards.
}

// maxLaggards is the maximum number of nodes that a Rollout lists.
const maxLaggards = 5

// ChangedSince returns the services that have changed after the given push, and the number of the latest push.
func (l *Ledger) ChangedSince(after uint64) (services []string, last uint64) {
	l.pushMu.Lock()
	defer l.pushMu.Unlock()
	if l.lastPush == after {
		return nil, after
	}
	for name, s := range l.services {
		if s.lastPush > after {
			services = append(services, name)
		}
	}
	return services, l.lastPush
}

// Rollout returns the progress of a service's latest change. If the service no longer exists, every client counts as up
// to date.
func (l *Ledger) Rollout(service string) Rollout {
	r := Rollout{Service: service}
	l.pushMu.Lock()
	if s := l.services[service]; s != nil {
		r.Push = s.lastPush
	}
	l.pushMu.Unlock()
	acked := l.subscriberProgress(service)
	r.Total = len(acked)
	for _, c := range acked {
		if c.seq >= r.Push {
			r.NumAcked++
		} else {
			r.Behind = append(r.Behind, c.node)
		}
	}
	slices.Sort(r.Behind)
	r.Behind = r.Behind[:min(len(r.Behind), maxLaggards)]
	return r
}
