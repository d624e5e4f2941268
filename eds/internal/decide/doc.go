// Package decide runs the decision loop (Loop), the goroutine that owns the registry's state. The loop waits for
// changes to the gossip pool, registrations, overrides and probe results, debounces them, has the registry compute a
// Snapshot of which endpoints are served, and publishes it. The package also decides when gossip has settled, which
// endpoints to probe, and what to log. Package eds creates and runs the loop.
//
// # No client receives an incomplete list
//
// A server that has just started answers no client until gossip has settled (see settle.go). That means that it has
// joined a seed or a member that it remembers from before a restart, and that no further member has joined for 2 s. It
// takes at most 10 s, unless the server remembers a fleet and cannot reach any of it. Until then, gRPC streams get no
// response and REST requests get a 503, so Envoy keeps its current configuration.
//
// A server whose process was paused, for example by SIGSTOP, also answers no client until it has caught up on what it
// missed (see resume.go and Snapshot.Paused). Everything else keeps running. A request that waited in a socket during
// the pause may be read before the loop has published the paused Snapshot, so the xDS streams ask
// Loop.KnowledgeNow.
//
// # A preview uses the real decision logic
//
// A preview shows an operator what a change of overrides would do. The loop copies only the registry's state and the
// probe results. The request's goroutine then runs the decision on the copy with the proposed overrides (see
// preview.go). A write that must leave some endpoints in service (the API's "keep" parameter) runs its preview inside
// the transaction that stores it, so that concurrent writers on one server cannot take out the last endpoints between
// them.
package decide
