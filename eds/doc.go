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
//     (eds/internal/api/hosts.go). The server checks the write and stores it as an override
//     (eds/internal/api/commit/commit.go), and warns of what may surprise (eds/internal/api/warn/warn.go). The registry
//     applies the override on top of its observations (eds/internal/registry/overrides.go), and step 3 repeats.
//  6. The status explains an outage. It finds symptoms in the Snapshot and in the Envoys' reports
//     (eds/internal/status/find.go), and adds the cause of each (eds/internal/status/explain.go).
//
// The rest of the server is described in design/architecture.md.
//
// # The files of this package
//
// This package wires together the packages in eds/internal. Start with server.go, which has [Run], and parts.go, which
// creates the parts of the server in roughly this order:
//
//   - startup*.go opens the ports and the database, and loads the saved state. access.go adds TLS and authentication.
//   - gossip_pool.go connects to the members and the other EDS servers, and machines*.go lets machines join.
//   - stores.go replicates overrides and registrations, and health_evidence.go gathers health checks and load reports.
//     data_loss.go notices if the stores have lost their content.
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
// from its flags. [Access], [Trust] and [DNS] describe the limits that you can change, and
// design/limits.md has the fixed ones.
package eds
