// Package registry decides which endpoints get traffic. It turns gossip state, operators' overrides, probe results and
// clients' load reports into an immutable Snapshot. The decision loop (decide.Loop) calls it, and the rest of the EDS
// server reads the Snapshots.
//
// The package reads no clock, starts no goroutine and does no I/O, so every rule can be tested with a table of events.
// The time is part of Input. The only state is what the Registry remembers about endpoints, mainly for flap damping,
// outlier detection and the guard, which keeps endpoints in service when most of a service stops answering at once.
// Snapshots are sorted and deterministic, so EDS servers that find the same endpoints healthy serve the same
// configuration.
//
// # Precedence
//
// An override for a single endpoint takes precedence over a manual list of endpoints, and a manual list takes
// precedence over gossip. An override targets either a process, by its UUID, or an address. If both kinds match an
// endpoint, the later one wins in each field. The merged result is cached with the endpoint (see overrides.go), so
// 10,000 overrides add nothing to the cost of a member's update, and changing an override only costs work for what it
// affects.
//
// If several members have the same address, the process that started last wins. A process that registered itself takes
// precedence over registrars such as "rollcall register" and "rollcall run". Among registrars, a healthy one takes
// precedence over one that is draining or unhealthy (see candidates.go).
//
// # Structural sharing
//
// All the way from gossip to the xDS streams, lists of members and endpoints hold pointers to immutable values.
// Comparing two lists compares the pointers, and only reads the values where they differ (see package slicediff). As a
// result, updating one member out of 10,000 takes the decision loop about 1 ms.
package registry
