package envoyreports

import (
	"net/netip"

	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// FindSupervision returns what has been reported about each of the processes. The entry is zero for a process without reports.
func (t *Table) FindSupervision(processes []ledger.EnvoyProcess) []observed.Supervision {
	byAddr := make(map[netip.Addr][]int)
	for i, p := range processes {
		byAddr[p.Addr] = append(byAddr[p.Addr], i)
	}
	found := make([]observed.Supervision, len(processes))
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.envoys {
		for _, i := range byAddr[e.addr] {
			for _, p := range e.processes {
				if p.report.Process == processes[i].Process {
					found[i] = e.supervisionOf(p)
				}
			}
		}
	}
	return found
}

func (e *envoy) supervisionOf(p *process) observed.Supervision {
	s := observed.Supervision{Listener: e.listener}
	if exit := p.report.Exit; exit != nil {
		s.WasStopped = exit.Requested
		s.ExitCause = sanitize.Clean(exit.Cause)
	}
	return s
}
