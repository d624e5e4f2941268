// Package joinclient joins a machine to a fleet and keeps its credentials up to date. `rollcall join` presents an
// invitation token to an EDS server, and receives a certificate and the keys and addresses that the machine's role
// allows. They are stored in a [Dir], from which the other commands read their defaults. The package also defines the
// protocol's messages for the server side, eds/internal/joinserver.
//
// The token pins the fleet's CA. Its secret is sent only to a server that has a certificate from that CA for the dialed
// address, and the machine's private key never leaves the machine. The result of a join reports whether the server
// cannot reach the machine, and whether the machine's clock is wrong. Long-running commands also join if
// $ROLLCALL_INVITATION is set, and do not pass that variable on to child processes.
//
// Credentials are renewed in three ways:
//   - every minute by the systemd timer in the OS packages, which joining as root enables
//   - every 15 seconds by long-running commands, and before they start, if they can write to the directory
//   - once a day by commands that query an EDS server, and whenever a response lists a new server
//
// A renewal can also change the machine's address and its EDS servers (see [RenewOptions]).
//
// A bootstrap from `rollcall envoy` refers to files in the directory, so Envoy picks up renewed certificates and new
// EDS servers. With --eds or --tls-name, it picks up only the certificates.
package joinclient

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"net/netip"
	"strings"
	"time"
)

// Paths on an EDS server's HTTP port. Both take a POST with a Request.
const (
	JoinPath  = "/join"  // Authenticated by Request.Secret.
	RenewPath = "/renew" // Authenticated by the machine's client certificate.
)

// Role determines which credentials and permissions a machine gets.
type Role string

// The roles. Every role gets a certificate with which it can read from EDS servers and subscribe to services.
const (
	Upstream Role = "upstream" // Runs applications. It is a member of the gossip pool and registers endpoints.
	Envoy    Role = "envoy"    // Runs only Envoys or gRPC clients.
	EDS      Role = "eds"      // Runs an EDS server, and can admit other machines.
	Operator Role = "operator" // An operator's workstation, which can change what is served.
)

// Roles lists all roles. The first is the default.
var Roles = []Role{Upstream, Envoy, EDS, Operator}

// HasGossipKeys reports whether machines with this role receive the pool's gossip keys.
func (r Role) HasGossipKeys() bool { return r == Upstream || r == EDS }

// Invitation is the decoded form of an invitation token.
type Invitation struct {
	CA     [sha256.Size]byte // SHA-256 of the certificate of the CA that issued the server's certificate.
	Secret [16]byte
}

// tokenPrefix makes it easy for secret scanners to find leaked tokens.
const tokenPrefix = "rollcall_join_"

// String encodes the invitation as a token.
func (i Invitation) String() string {
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(append(i.CA[:], i.Secret[:]...))
}

// ParseInvitation decodes a token.
func ParseInvitation(token string) (i Invitation, err error) {
	text, ok := strings.CutPrefix(strings.TrimSpace(token), tokenPrefix)
	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if !ok || err != nil || len(b) != len(i.CA)+len(i.Secret) {
		return i, errors.New("invalid invitation token: copy the whole line that `rollcall invite` printed")
	}
	copy(i.Secret[:], b[copy(i.CA[:], b):])
	return i, nil
}

// Trusts reports whether der is the CA certificate that the invitation pins.
func (i Invitation) Trusts(der []byte) bool {
	sum := sha256.Sum256(der)
	return subtle.ConstantTimeCompare(sum[:], i.CA[:]) == 1
}

// Request is the body of a join or renewal request.
type Request struct {
	// The invitation's secret, in unpadded URL-safe base64. In a renewal, it asks for the permission that an invitation
	// with --https grants.
	Secret string `json:"secret,omitempty"`
	// A PEM certificate request, signed with the machine's key. Empty if the certificate does not need renewal.
	CSR  string `json:"csr,omitempty"`
	Name string `json:"name,omitempty"` // The requested machine name, such as its host name.
	// A temporary port on which the server can test that it reaches the machine.
	Port uint16 `json:"port,omitempty"`
	// The IP addresses that the machine's members and endpoints may have, most important first. The servers use them to
	// tell which members belong to a revoked machine. Nil leaves the recorded addresses unchanged.
	Addresses []string `json:"addresses,omitempty"`
	// The Keys.Version of the gossip keys that the machine has saved. A server never adopts it.
	KeysVersion int64 `json:"keys_since,omitempty"`
	// In a renewal, this says that the machine is about to delete its credentials. The response has no secrets.
	Leaving bool `json:"leaving,omitempty"`
	// The machine keeps its copy of Response.Authority if a renewal lacks that field. A server refuses the EDS role
	// without this, because the machine would lose its copy.
	KeepsAuthority bool `json:"keeps_authority,omitempty"`
}

// Response is the body of a successful response to a Request.
type Response struct {
	Name              string `json:"name"` // The machine's name in the fleet.
	Role              Role   `json:"role"`
	Fleet             string `json:"fleet"`               // The fleet's name.
	Address           string `json:"address"`             // The IP address that the request came from.
	UnreachableReason string `json:"unreached,omitempty"` // Why the server could not connect to Request.Port.
	// The machine's PEM certificate with any intermediates. Empty if the request had no CSR.
	Certificate string `json:"certificate,omitempty"`
	// The PEM certificates of the CAs that sign servers and machines.
	CA string `json:"ca"`
	// The EDS servers' public keys, as lines of an --eds-pub file.
	EDSPublic []string `json:"eds_public,omitempty"`
	Keys      *Keys    `json:"keys,omitempty"` // The gossip keys, for roles that get them.
	// For the EDS role: the CA secrets that are needed to admit machines. A renewal has them only if it comes from
	// another EDS server.
	Authority []byte `json:"authority,omitempty"`
	// For another EDS server: the revoked machines, which must not get Keys, and the machines that have the same name
	// or address as a revoked one.
	Revoked []byte `json:"revoked,omitempty"`
	// For another EDS server: this server has lost its database, so Revoked may be incomplete.
	Recovering bool `json:"recovering,omitempty"`
	// The IP addresses of the EDS servers whose machines are revoked. A machine removes them from its list.
	RevokedServers []netip.Addr `json:"revoked_servers,omitempty"`
	// The IP addresses of the fleet's machines with the role eds. If Servers omits the EDS server at such an address, that
	// server is unreachable but may return.
	ServerMachines []netip.Addr `json:"server_machines,omitempty"`
	// The request's invitation has allowed the machine to receive the sites' private keys.
	GrantsHTTPS bool `json:"grants_https,omitempty"`
	// In a renewal: the request's invitation and name would change nothing. The invitation was left unused.
	IsRedundant bool `json:"redundant,omitempty"`
	// All known EDS servers, starting with the one to contact first.
	Servers []Server  `json:"servers"`
	Now     time.Time `json:"now"` // The time on the server's clock.
}

// Keys is a versioned list of gossip keys.
type Keys struct {
	// Time of the latest rotation that the server knows, in Unix milliseconds. Machines ignore older lists.
	Version int64    `json:"since"`
	Keys    []string `json:"keys"` // The keys in base64, primary first.
}

// Server holds the addresses at which other machines reach an EDS server.
type Server struct {
	HTTP   string `json:"http"` // The API's ip:port, which uses TLS.
	XDS    string `json:"xds"`  // The xDS ip:port, which uses TLS.
	Gossip string `json:"gossip"`
}
