// Package xds implements the xDS server for Envoy and proxyless gRPC clients. Package eds starts it and gives it each
// Snapshot. It serves endpoints, clusters, routes and listeners over gRPC, in both the state-of-the-world (SotW) and
// the delta protocol. It also serves endpoints over the v3 and v2 REST APIs and the v1 registration API.
//
// This package handles the protocols and their limits. Packages resources and routing hold the current content, and
// package ledger records what clients have acknowledged. In these packages, "config" means clusters, routes and
// listeners, as opposed to endpoints. See design/xds.md for what is sent when.
//
// # go-control-plane handles the protocol
//
// Each stream has its own go-control-plane server, which manages nonces, ignores stale requests and keeps one watch
// open at a time. The stream acts as both the cache and the callbacks of that server (stream.go). Every callback
// therefore knows its stream, and which push a nonce belongs to. Removing endpoints and confirming drains to upstreams
// depend on that.
//
// The caches of go-control-plane are not used. SnapshotCache answers a NACK with the same content in an endless loop,
// and both it and LinearCache encode resources again for each stream.
//
// # Streams share encoded bytes
//
// A response refers to the encoded assignments, which all streams share, and the codec adds a few bytes before and
// after them (codec.go). A client that stops reading retains one pending response and its old assignments, no matter
// how many changes follow.
//
// # A rejected resource does not block the others
//
// Envoy rejects a response as a whole, and identifies the bad resource only in free text. progress.go explains how the
// remaining resources still reach it.
//
// Similarly, a client that may not read a service receives an empty assignment for it, because an error would close a
// stream that often carries all of an Envoy's services (authorizer.go). The client's access check is stored with its
// acknowledgements and applied to every assignment, so versions and ACK tracking need no special case.
//
// # Some requests are neither an ACK nor a NACK
//
// Only the first request with a given nonce accepts or rejects a response, and it does not trigger a response by
// itself. A request that repeats a nonce is answered even if nothing has changed: Envoy sends it when a cluster needs
// its endpoints again, and otherwise waits for 15 s (sotw.go). Because ACKs and NACKs are never answered, no client can
// cause a loop.
package xds
