// Package resources caches each service's assignment (its list of endpoints), and tracks the clients that wait for it.
// Package xds is its only caller. A Publisher applies each Snapshot to the Cache. The Cache hands the result to each
// stream or REST poll when that client is ready, and withholds it from a client that may know more than this server
// does.
//
// # Assignments are encoded lazily
//
// The decision loop only replaces an assignment and marks it stale for the streams that subscribe to the
// service. Another goroutine notifies those streams. When a stream is ready, it collects the current assignment, and
// the first stream to do so encodes it for all of them. Updates are thereby coalesced: a slow stream skips the
// assignments that were replaced in the meantime.
//
// # Endpoints are removed in two steps, for each client separately
//
// A resource consists of an assignment and the endpoints that recently left it (resource.go). A client first receives a
// leaving endpoint as unhealthy, and once it has acknowledged that, receives an assignment without it. What a client is
// sent depends only on the resource and on the last push that it acknowledged. No client has to wait for another, and
// the same rule covers streams and polls.
//
// A client that declares that it needs no first step (Variant.OneStep) is treated as if it had already acknowledged
// that step. It still receives lingering endpoints as unhealthy (linger.go), and a drain waits for its real ACK.
//
// A drained endpoint is always removed in the end. It is not sent as DRAINING, because Envoy treats that like
// UNHEALTHY, and sends requests to unhealthy endpoints again when it falls below its panic threshold. A removed
// endpoint gets no new requests, and its requests in flight finish.
//
// # A client may know more than a new server
//
// The version that a client reports when it connects contains the number of endpoints that it has. For a limited time
// after it starts (10 s if another EDS server is running), a server withholds any service for which the client has more
// endpoints than the server knows (prior.go). The period is measured from the server's start, so a client cannot extend
// it by reconnecting or by reporting a false version. Over delta xDS and REST, each service is compared separately. A
// state-of-the-world stream has a single version for all its services, so the totals are compared.
package resources
