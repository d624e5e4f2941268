// Package joinserver admits machines to the fleet. It is the server side of package joinclient, and runs in each EDS
// server behind the HTTP API. An operator creates an invitation, and a machine that presents its token gets a
// certificate from the fleet's own CA, along with the keys that its role allows. EDS servers replicate the list of
// machines by anti-entropy, so that all of them reject a revoked machine. Conflicts are resolved by last-writer-wins,
// except that a revocation always wins.
//
// Only hashes of invitation secrets are stored. If a machine asks for a name that is taken, part of its key ID is
// appended, so that the audit log can tell the two apart. A server admits machines only if it trusts no certificates
// from another CA, which could otherwise sign a machine's identity. A revocation takes effect even if the disk is full,
// or if another server renews the machine's certificate at the same time.
//
// # Terms
//
// A machine is a host that has joined. Its processes share its certificate, and those that gossip are members. An EDS
// server runs on a machine with the role eds, but has a separate certificate, which it issues to itself. Its peers are
// the other EDS servers.
//
// A renewal is the request that a machine sends every 15 to 90 seconds to fetch the current gossip keys and list of
// servers. It yields a new certificate only occasionally. Peers sync with each other by sending the same request.
//
// There are five kinds of key:
//
//   - A machine's key never leaves the machine. Its key ID, a hash of the public key, identifies the machine.
//     Machine.Key and string parameters named key hold this ID.
//   - The gossip keys (type Key) encrypt gossip, and are identified by their fingerprints. Members encrypt with the
//     first, the primary key, and decrypt with any. The list has a version, so that an old list never replaces a new one.
//   - The CA's key signs certificates.
//   - The EDS servers' signing key proves that gossip comes from an EDS server.
//   - The sites' keys belong to the HTTPS certificates that Envoys present to callers (see sitekeys.go).
//
// # Where to start
//
// [Handler] serves joins and renewals. It gets certificates from the [Authority], and saves each [Invitation] and
// [Machine] in the [Store]. A [Roster] is a snapshot of the machines that tells which of them owns an address or a name.
//
// # Revoking a machine
//
// Rejecting a machine's certificate is not enough, because the machine may also know the gossip keys. Replacing them is
// called a rotation.
//
//  1. [Handler.Revoke] marks the machine as revoked, and adds a new gossip key.
//  2. On every server, [CertVerifier] closes the machine's TLS connections, and [Lockout] removes its registrations.
//  3. Peers fetch the new key (see keysync.go), and the other machines get it when they renew.
//  4. [Rotator] makes the new key primary and removes the old ones. Only then is the machine locked out.
//
// If the machine runs an EDS server, that server retires (see revokedserver.go).
//
// # Lost revocations
//
// A server can forget a revocation in two ways. If it starts with an empty database although it has peers, it is
// recovering until it has synced with one of them (see recovery.go). If it starts with an old copy of its database, it
// was restored, which [RestoreMonitor] reports until an operator confirms it.
package joinserver
