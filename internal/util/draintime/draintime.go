// Package draintime holds the durations of a drain on which EDS servers, agents and upstreams have to agree. Each side
// derives its own timeouts from them, so that one side never gives up before the other is due to answer.
package draintime

import "time"

const (
	// EnvoyWorkerDelay is how long Envoy's worker threads may keep using an endpoint after its main thread has
	// acknowledged the removal. Measured times are a fraction of this.
	EnvoyWorkerDelay = 25 * time.Millisecond

	// FastFailover is how long an Envoy may take to connect to another EDS server after the pool has detected the loss
	// of its own. It covers the longest backoff in rollcall's bootstrap, the rest of the keepalive timeout if a whole
	// machine was lost, and a margin. Until then, no EDS server knows which endpoints that Envoy has.
	FastFailover = 4 * time.Second

	// SlowFailover limits the wait for all Envoys of a lost EDS server to appear at the other servers. It is longer than
	// FastFailover because an Envoy with a slow keepalive, or none, notices the loss later.
	SlowFailover = FastFailover + 16*time.Second

	// ProgressInterval is how often an EDS server tells a draining member what it is still waiting for.
	ProgressInterval = time.Second

	// RejectionDelay is the time that a new member gets to prove its address, before an EDS server tells it that it is
	// rejected.
	RejectionDelay = 3 * time.Second
)
