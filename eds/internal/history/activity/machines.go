package activity

import (
	"cmp"
	"maps"
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// machineNames has the name of the machine at each address.
type machineNames map[netip.Addr]string

// newMachineNames prefers an agent's tag to the joined name, so that a machine's containers and its other endpoints are
// grouped together even if the two names differ.
func newMachineNames(runs []*run, joined map[netip.Addr]string) machineNames {
	names := make(machineNames)
	maps.Copy(names, joined)
	for _, r := range runs {
		if r.machineTag != "" {
			names[r.address.Addr()] = r.machineTag
		}
	}
	return names
}

func (names machineNames) of(tag string, ip netip.Addr) string {
	if name := cmp.Or(tag, names[ip]); name != "" {
		return name
	}
	return ip.String()
}

// oldestRunning returns for each machine the earliest time since which one of its endpoints has been healthy.
func oldestRunning(snap *registry.Snapshot, names machineNames) map[string]time.Time {
	oldest := make(map[string]time.Time)
	for _, s := range snap.Services {
		for _, e := range s.Endpoints {
			if e.State != registry.StateHealthy {
				continue
			}
			machine := names.of(e.Tags[agentproto.TagMachine], e.Addr.Addr())
			if since, known := oldest[machine]; !known || e.Since.Before(since) {
				oldest[machine] = e.Since
			}
		}
	}
	return oldest
}
