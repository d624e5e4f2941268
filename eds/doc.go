// Package eds runs an EDS server, rollcall's control plane. The server is a member of the gossip pool. It collects
// registrations, checks the health of endpoints, applies operators' overrides, and serves the result to Envoy and gRPC
// clients over xDS.
//
// # The main job
//
// To follow an endpoint from its start to its death, read these files in order. Paths are relative to the repository's
// root.
//
//  1. A member joins. An application joins the gossip pool with its service and address as metadata
//     (upstream/registration.go). Each EDS server adds it to its table of members (gossip/members.go).
//  2. The server observes. It checks the endpoint's health (eds/internal/probe/prober.go). One goroutine collects the
//     members and the results of those checks (eds/internal/decide/loop.go). The registry then decides which endpoints
//     get traffic, and returns an immutable Snapshot of the fleet (eds/internal/registry/registry.go).
//  3. Envoy is updated. The services that have changed in the Snapshot are encoded as xDS resources
//     (eds/internal/xds/resources/publisher.go), and sent on each stream that subscribes to them
//     (eds/internal/xds/sotw.go, or delta.go for delta xDS).
//  4. An upstream dies. Its health check connection closes, and a new one is refused. The prober confirms that over a
//     second path (eds/internal/probe/detector.go). The rule that removes the endpoint is the table above
//     proposalForMember (eds/internal/registry/proposal.go), and step 3 repeats. If many endpoints time out at once, the
//     guard overrules that proposal (eds/internal/registry/guard.go).
//  5. An operator overrides. An HTTP request drains an endpoint or changes its weight, for example
//     (eds/internal/api/hosts.go). The server stores that as an override (eds/internal/override/write.go). The registry
//     applies it on top of its observations (eds/internal/registry/overrides.go), and step 3 repeats.
//  6. The status explains an outage. It finds symptoms in the Snapshot and in the Envoys' reports
//     (eds/internal/status/find.go), and adds the cause of each (eds/internal/status/explain.go).
//
// The rest of the server is described in docs/internals/architecture.md.
//
// # The files of this package
//
// This package wires together the packages in eds/internal. Start with server.go, which has [Run], and parts.go, which
// creates the parts of the server in roughly this order:
//
//   - startup*.go opens the ports and the database, and loads the saved state. access.go adds TLS and authentication.
//   - gossip_pool.go connects to the members and the other EDS servers, and machines*.go lets machines join.
//   - stores.go replicates overrides and registrations, and health_evidence.go gathers health checks and load reports.
//   - decision_loop.go turns those inputs into Snapshots.
//   - xds*.go, snapshot_readers.go and controllers.go serve the Snapshots, record them and act on them.
//   - registration*.go accepts endpoints from applications and agents.
//   - status*.go collects the inputs of the status report.
//   - http_api.go and http_servers.go serve the API.
//
// The tests in sim_*_test.go run gossip and the decision loop in virtual time, on an in-memory network.
//
// # Embedding
//
// Import this package to run an EDS server inside your own program. The command `rollcall eds` calls [Run] with options
// from its flags.
//
// # Limits
//
// Every resource that a client can consume has a limit. The lists below give the flags of `rollcall eds`, which
// correspond to fields of [Access], [Trust] and [DNS]. Defaults are in parentheses.
//
// Many limits apply per IP address. For that purpose, an IPv6 /64 counts as one address, and all loopback addresses
// together count as one address. At the gossip port, loopback addresses have no per-address limit.
//
// On the HTTP and gRPC ports:
//   - --max-connections limits the connections from one address to each port. Further ones are closed.
//   - --max-request-bytes (256 MiB) limits the total size of the requests that are being read. One address may use a
//     quarter of that. A request waits up to 5 s for room. After that, a gRPC connection is closed and an HTTP request
//     gets a 503. When you choose this limit, allow for reconnects: an Envoy without ADS then sends its node
//     description, of up to 50 KB, once for each of its clusters.
//   - --xds-max-clients limits xDS streams and polling clients together. One address may use half of that for streams
//     and 10% for polling clients. Further ones get RESOURCE_EXHAUSTED or a 503.
//   - The requests of one client cause at most 10 log lines per second. Those of one address cause at most 50 lines per
//     second, with a burst of 2,000. Further lines are only counted.
//
// Over gRPC:
//   - --xds-max-streams limits the streams of one connection. Further ones wait.
//   - Health and reflection streams are limited to 1,000, and load report streams to the value of --xds-max-clients.
//     One address may use a quarter of each. Further ones get RESOURCE_EXHAUSTED.
//   - --xds-max-names limits the number of names in a subscription, or in a request that unsubscribes, and
//     --xds-max-name-bytes (1 MiB) limits their total size. A larger request gets INVALID_ARGUMENT.
//   - The size limit of a request is 1 MiB, plus twice --xds-max-name-bytes, plus 96 bytes for each of --xds-max-names,
//     which is 4.1 MB by default. A larger one gets RESOURCE_EXHAUSTED. Compressed requests are rejected, because no
//     decompressor is linked in.
//   - A stream may have 64 KiB of headers and a type URL of 256 bytes, or it is closed. The first 2 KiB of each
//     stream's headers are free. The rest is charged to a budget of 64 MiB for all open streams, of which one address
//     may use a quarter. Streams that exceed the budget are rejected.
//   - A client may send 10 load reports per second, and further ones wait. One report may list 50,000 endpoints.
//   - The server stores 1,000,000 reported endpoints for all clients together. The clients on one machine may use at
//     most half of the room that other machines leave free, and their further endpoints are ignored.
//   - The clients on one machine may report from 4 different zones. Clients that claim yet another zone are treated as
//     having none.
//
// Over HTTP:
//   - --http-rate limits the requests per second from one address, and --http-discovery-rate its discovery requests per
//     second. Further ones get a 429.
//   - A body over 1 MiB gets a 413, and a poll whose body takes more than 5 s gets a 408. Headers are limited to 64
//     KiB, 200 fields and 5 s.
//   - A poll for more than 100 services or 32 KiB of names gets a 400. Beyond 16 MiB of names from one address, polls
//     get a 503.
//   - One address may use half of --max-connections for long polls, and for the registration requests that applications
//     keep open as a sign that they are alive. Further ones are answered at once.
//   - The API builds 16 responses at a time, and 4 for one address. Further requests wait up to 5 s and then get a 429.
//     For queries with tags to Consul's API, the limits are 4 in total and 1 per address, with a wait of 30 s.
//   - Responses over 64 KiB that clients are still reading may use 256 MiB, and one address a quarter of that. Further
//     requests get a 429.
//   - `rollcall envoy run` reports problems with its Envoy's HTTPS certificates, up to 10 in one report. The server
//     keeps the reports of 1,000 Envoys, at most 20 of them from one address. Further reports get a 507.
//   - --max-event-readers limits the concurrent readers of GET /events. Further ones get a 503.
//   - --max-overrides limits the active overrides, and further ones get a 507. The same number of ended overrides is
//     remembered.
//
// In the gossip pool, where a newcomer never displaces an existing member:
//   - --max-members (10,000) limits both the number of members and the number of joins per minute.
//     --max-members-per-address (1,000) limits the members at one address.
//   - --max-services limits the services that members may register, --max-endpoints the endpoints of one service, and
//     --max-agent-endpoints the endpoints of one agent. Further ones are not served, and their member logs the reason.
//   - --max-gossip-connections (512) and --max-gossip-bytes (64 MiB) limit the connections and the messages that the
//     gossip port handles at a time. One address may use a quarter of each. Further connections queue for up to 10 s
//     and are then closed.
//
// On the DNS port:
//   - --dns-rate (10,000) limits the answers per second. Over UDP it applies to each client network (a /24 for IPv4 and
//     a /56 for IPv6). Further queries get empty, truncated answers, which make resolvers retry over TCP. Over TCP it
//     applies to each address, and further queries are delayed.
//   - TCP connections are limited to 1,000, and further ones wait. One address may have 100, and its further ones are
//     closed.
package eds
