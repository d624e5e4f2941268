// Package link implements the handshake and framing of links and tunnels. Package gossip is its only caller. A link is
// a long-lived TCP connection from an EDS server to another member's gossip port. A tunnel uses the same protocol, but
// an agent opens it to an EDS server.
//
// A link lets each end notice immediately that the other is gone. An upstream then starts telling the server's address
// that it is still alive, and a server checks the endpoint. A process that registers another application (rollcall run)
// reports that application's health over the link, so that EDS servers need not connect to it. A member confirms over
// UDP that it accepts links, because a 0.10.0 server opens none otherwise.
//
// The handshake is a mutual challenge-response with HMAC-SHA256:
//   - The server sends a hello with [Preamble], which no memberlist stream starts with, followed by both IDs, a hash of
//     the fleet's name and a nonce.
//   - The member replies with its own nonce and a proof that it has one of the pool's keys.
//   - The server sends its own proof, and a signature if it has the EDS servers' key.
//
// Each proof covers the transcript so far, so it cannot be replayed. After the handshake, frames are encrypted with
// AES-GCM, using keys derived for this stream only. A pool without keys runs the same protocol with the empty key,
// which authenticates nothing.
package link
