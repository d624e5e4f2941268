// Package probe is the EDS server's health checker and failure detector. Package decide tells it which endpoints to
// watch, and passes its verdicts to the registry, which decides what to do about them.
//
// An endpoint is checked in one of three ways: over a persistent connection to its health check endpoint, over a stream
// to the process that wraps it, or, for an application that does not use rollcall's library, with one-shot checks at
// which the EDS servers take turns.
//
// When a check fails, the prober consults witnesses, which are independent sources of evidence such as the member's
// gossip port or other members. A refused connection is strong evidence of death. Within about a millisecond, the
// gossip port and a challenge to the process either confirm or contradict it. A timeout proves nothing by itself. It is
// weighed against the timeouts of other endpoints (much like Lifeguard's local health), against the witnesses, and
// against the chance that this process was itself paused. The endpoints of a machine that gives no sign of life count as
// one observation, and are removed together.
//
// Witnesses use a different path from the check that failed. A refused TCP connection is cross-checked with a challenge
// over UDP, and a timeout with what members at other addresses have heard since it began.
//
// One goroutine, the loop, owns all state, and other goroutines do the I/O. An endpoint costs about as much as its
// connection: 4 KB of memory and, at one probe per second, about 25 µs of CPU time per second.
package probe
