// Package eds runs an EDS server, rollcall's control plane. The server is a member of the gossip pool. It collects
// registrations, checks the health of endpoints, applies operators' overrides, and serves the result to Envoy and gRPC
// clients over xDS.
//
// Import it to run an EDS server inside your own program. The command `rollcall eds` calls [Run] with options from its
// flags.
//
// # Limits
//
// Every resource that a client can consume has a limit. The lists below give the flags of `rollcall eds`, which
// correspond to fields of [Access], [Trust] and [DNS]. An IPv6 /64 counts as one address. So do all loopback addresses
// together, except at the gossip port, where they have no per-address limit.
//
// On the HTTP and gRPC ports:
//   - One address may have --max-connections connections to each port. Further ones are closed.
//   - Requests that are being read may use --max-request-bytes (256 MiB) in total, and one address a quarter of that. A
//     request waits up to 5 s for room. After that, a gRPC connection is closed and an HTTP request gets a 503. An
//     Envoy without ADS sends its node, of up to 50 KB, for each of its clusters when it reconnects.
//   - There may be --xds-max-clients streams and polling clients. One address may use half of that for streams and 10%
//     for polling clients. Further ones get RESOURCE_EXHAUSTED or a 503.
//   - The requests of one client cause at most 10 log lines per second, and those of one address 50, with a burst of
//     2,000. Further lines are only counted.
//
// Over gRPC:
//   - A connection may have --xds-max-streams streams. Further ones wait.
//   - There may be 1,000 health and reflection streams, and --xds-max-clients load report streams. One address may use
//     a quarter of each. Further ones get RESOURCE_EXHAUSTED.
//   - A subscription, or a request that unsubscribes, may have --xds-max-names names with a total of
//     --xds-max-name-bytes (1 MiB). A larger one gets INVALID_ARGUMENT.
//   - The size limit of a request is 1 MiB, plus twice --xds-max-name-bytes, plus 96 bytes for each of --xds-max-names,
//     which is 4.1 MB by default. A larger one gets RESOURCE_EXHAUSTED. Compressed requests are rejected, because no
//     decompressor is linked in.
//   - A stream may have 64 KiB of headers and a type URL of 256 bytes, or it is closed. Headers beyond 2 KiB may use 64
//     MiB across all open streams, and one address a quarter of that. Further streams are rejected.
//   - A client may send 10 load reports per second, and further ones wait. A report may list 50,000 endpoints, and all
//     clients together 1,000,000. The clients on one machine may only use as many of those as remain for the others,
//     and the rest is ignored. The clients on one machine may report from 4 zones, and further ones are treated as
//     having no zone.
//
// Over HTTP:
//   - One address may send --http-rate requests per second, and --http-discovery-rate discovery requests. Further ones
//     get a 429.
//   - A body over 1 MiB gets a 413, and a poll whose body takes more than 5 s gets a 408. Headers are limited to 64
//     KiB, 200 fields and 5 s.
//   - A poll for more than 100 services or 32 KiB of names gets a 400. Beyond 16 MiB of names from one address, polls
//     get a 503.
//   - One address may use half of --max-connections for long polls and for registration requests that stay open.
//     Further ones are answered at once.
//   - The API builds 16 responses at a time, and 4 for one address. Further requests wait up to 5 s and then get a 429.
//     For queries with tags to Consul's API, the limits are 4 in total and 1 per address, with a wait of 30 s.
//   - Responses over 64 KiB that clients are still reading may use 256 MiB, and one address a quarter of that. Further
//     requests get a 429.
//   - 1,000 Envoys, and 20 at one address, may each report 10 certificate problems. Further reports get a 507.
//   - GET /events may have --max-event-readers readers. Further ones get a 503.
//   - There may be --max-overrides active overrides, and further ones get a 507. The same number of ended overrides is
//     remembered.
//
// In the gossip pool, where a newcomer never displaces an existing member:
//   - There may be --max-members members (10,000), and as many may join per minute. One address may have
//     --max-members-per-address (1,000).
//   - Members may register --max-services services with --max-endpoints endpoints each, and one agent
//     --max-agent-endpoints endpoints. Further ones are not served, and their member logs the reason.
//   - The gossip port handles --max-gossip-connections connections (512) and --max-gossip-bytes of messages (64 MiB) at
//     a time, and one address may use a quarter. Further connections queue for up to 10 s and are then closed.
//
// On the DNS port:
//   - The server sends --dns-rate answers per second (10,000). Beyond that, a network gets empty answers over UDP so
//     that its resolvers retry over TCP, where an address has to wait.
//   - There may be 1,000 connections, and further ones wait. One address may have 100, and further ones are closed.
package eds
