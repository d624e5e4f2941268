package fleet

import (
	"crypto/sha256"
	"encoding/base64"
	"net/netip"
	"strings"
)

const (
	// anyMachine is the encoding of the set that contains every machine.
	anyMachine     = "*"
	machineHashLen = 4 // In bytes.
	// Four bytes of a receipt's details are reserved for Receipt.Programs.
	maxMachines = (maxBehindLen - 4) / machineHashLen
)

// Machines is a set of machines that is compact enough to fit in a [Receipt], the message in which an EDS server
// reports the progress of a drain. A machine is identified by the [Party] of its IP address. The set stores a short
// hash of each machine, so [Machines.Has] can return a false positive, at most about once in 100,000 lookups.
type Machines string

// MachinesOf returns the set of the given machines, each of which must be a result of [Party]. If there are more than
// 99, it returns the set that contains every machine.
func MachinesOf(list []netip.Addr) Machines {
	if len(list) > maxMachines {
		return anyMachine
	}
	var all strings.Builder
	for _, m := range list {
		all.WriteString(machineHash(m))
	}
	return Machines(all.String())
}

// Has reports whether the machine that owns addr is in the set.
func (m Machines) Has(addr netip.Addr) bool {
	hash := machineHash(Party(addr))
	for rest := string(m); len(rest) >= machineHashLen; rest = rest[machineHashLen:] {
		if rest[:machineHashLen] == hash {
			return true
		}
	}
	return m == anyMachine
}

func machineHash(machine netip.Addr) string {
	digest := sha256.Sum256(machine.AsSlice())
	return base64.RawURLEncoding.EncodeToString(digest[:3])
}
