package envoyrun

import "github.com/KimMachineGun/automemlimit/memlimit"

// availableMemory returns how many bytes this process and its children can use: the machine's memory, or the limit of
// their cgroup if that is lower. It returns 0 if neither is known.
func availableMemory() uint64 {
	machine, machineErr := memlimit.FromSystem()
	cgroup, cgroupErr := memlimit.FromCgroup()
	switch {
	case cgroupErr != nil: // Most processes have no limit, which is reported as an error too.
		return machine
	case machineErr != nil:
		return cgroup
	default:
		return min(machine, cgroup)
	}
}
