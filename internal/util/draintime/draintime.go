// Package draintime holds the durations of drains and other waits for clients on which EDS servers, Envoys, agents,
// upstreams and commands have to agree. Each side derives its own timeouts from them, so that one side never gives up
// before the other is due to answer.
package draintime

import "time"

// RequestsInFlight is what an EDS server says that a drain waits for, once all of its clients have acknowledged the
// drain. Members recognise the text, so it must not change.
const RequestsInFlight = "requests in flight"

// ClientsAreClosing takes the place of the machines in a final receipt if no client has a request in flight, and the
// clients have been told to close their connections. A 0.10.0 member reads exactly this text.
const ClientsAreClosing = "===="

const (
	// EnvoyWorkerDelay is how long Envoy's worker threads may keep using an endpoint after its main thread has
	// acknowledged the removal, unless its machine is overloaded. Measured times are a fraction of this.
	EnvoyWorkerDelay = 25 * time.Millisecond

	// CloseTimeout is how long a drain waits for all of an endpoint's connections to close, once no request is known to
	// be in flight. Envoy's main thread sends the acknowledgements and load reports, so they cover neither a worker thread
	// that lags nor one that is still connecting. A worker closes its connections only after it has applied the removal
	// and finished its requests. Reaching this timeout is no failure, because a connection may belong to another program.
	CloseTimeout = time.Second

	// MaxReconnectBackoff is the longest that an Envoy with rollcall's bootstrap waits before it reconnects.
	MaxReconnectBackoff = 2 * time.Second

	// ReconnectGrace is how long an EDS server keeps waiting for an Envoy whose stream has broken. It allows for one
	// backoff and for a slow network.
	ReconnectGrace = MaxReconnectBackoff + 3*time.Second

	// DefaultWait is how long an operator's change waits for clients by default. It outlasts ReconnectGrace, so that an
	// Envoy that never comes back does not make the wait time out.
	DefaultWait = 2 * ReconnectGrace

	// FastFailover is how long an Envoy may take to connect to another EDS server after the pool has detected the loss
	// of its own. It covers the longest backoff in rollcall's bootstrap, the rest of the keepalive timeout if a whole
	// machine was lost, and a margin. Until then, no EDS server knows which endpoints that Envoy has.
	FastFailover = MaxReconnectBackoff + 2*time.Second

	// SlowFailover limits the wait for all Envoys of a lost EDS server to appear at the other servers. It is longer than
	// FastFailover because an Envoy with a slow keepalive, or none, notices the loss later.
	SlowFailover = FastFailover + 16*time.Second

	// ReportReconnectDelay is the fixed time after which Envoy opens a new stream for its load reports, if a server
	// has accepted the previous one.
	ReportReconnectDelay = 5 * time.Second

	// ProgressInterval is how often an EDS server tells a draining member what it is still waiting for.
	ProgressInterval = time.Second

	// RejectionDelay is the time that a new member gets to prove its address, before an EDS server tells it that it is
	// rejected.
	RejectionDelay = 3 * time.Second
)
