// Package gossip maintains a process's membership of a rollcall gossip pool. It is built on HashiCorp's memberlist,
// which implements the SWIM membership protocol and failure detector. A [Pool] announces this process to the other
// members, rejoins seeds and lost members after a partition, and reports every member that it has seen as a
// [fleet.Member].
//
// The package does not judge what members announce, with one exception: a member whose metadata Envoy would reject is
// quarantined, because one invalid endpoint makes Envoy reject the whole service.
//
// Import this package to write a tool that watches the pool, or a custom kind of member. To register a server, use
// [github.com/rollcall-fleet/rollcall/upstream]. To run an EDS server, use [github.com/rollcall-fleet/rollcall/eds].
//
// # Member names
//
// A member's memberlist name is its ID, a UUID that is new each time the process starts. Names are never reused,
// because memberlist silently ignores a member that returns under its old name on a different port.
//
// # Direct messages
//
// In addition to gossip, members send each other direct messages, which are specified in design/wire-formats.md.
// Members ignore message kinds that they do not know. Direct messages allow:
//   - an upstream to leave within milliseconds
//   - a restarted EDS server to learn which members are alive
//   - an EDS server to check a member indirectly, through other members
//   - an EDS server to notice immediately that an upstream's process has exited
//
// # Security
//
// The gossip key encrypts all gossip with AES-GCM. Every packet is labelled with the fleet's name, so that pools stay
// separate when addresses are reused. If two members claim the same ID, the first keeps it, and the conflict is logged
// and counted.
//
// If [Options.EDSKeys] is set, an EDS server must sign its metadata, and must sign each privileged message for its
// specific receiver. A member that claims to be an EDS server without a valid signature is not trusted, and drains do
// not wait for it. Only a member that was chosen to check an unreachable member can report that it responds, because
// the report must echo the request's nonce. Such a report can keep an endpoint in service but can never remove one.
//
// Replaying recorded packets does not change which endpoints are served: announcements carry a revision number, a
// member that has been gone for an hour must prove its address again, and a signed message is accepted only once. At
// worst, a replay lists a departed member as alive for a few seconds. If a holder of the gossip key forges a direct
// update for a member whose service has no key, the update is rolled back unless gossip confirms it within two minutes
// of the first unconfirmed update. Members that such an attacker declares dead rejoin automatically.
//
// # Key rotation
//
// A member checks its key file for changes every second. When an EDS server tells it to switch to another key or remove
// one, it rewrites the file, which stays readable by at most its owner and group. A key that is deleted from the file
// is no longer accepted. If that was the primary key, which is the one used for encryption, the first key in the file
// becomes primary.
//
// A member that misses a rotation cannot decrypt the others' gossip once they use the new key, and they cannot decrypt
// its gossip once they remove the old key. Its endpoint is then taken out of service even if it passes health checks,
// because after a key is removed every member must answer a challenge encrypted with a remaining key. An EDS server
// that was down during the removal learns of it from the other EDS servers within seconds. If all of those have
// restarted since, or if the key was only deleted from the files, an endpoint that the server remembers stays in
// service as long as it passes health checks.
package gossip
