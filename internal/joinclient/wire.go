// Package joinclient has what a machine that has joined a fleet keeps, and how it asks for it: `rollcall join` shows an EDS server the
// token of an invitation, and gets a certificate, the keys and the addresses that its role may have.
//
// The token names the fleet's CA. Its secret is sent only to a server with a certificate of that CA for the address, and the
// machine's private key to nobody. A machine that joins is told if the server does not reach it, or if its clock is wrong.
// $ROLLCALL_INVITATION counts for commands that run for long, and programs that they start do not have it.
//
// The timer of the packages, which joining as root turns on, renews each minute. Commands that run for long do so each 15 s if
// they may write the folder, and those that ask an EDS server once a day. A bootstrap of `rollcall envoy` names the files, so
// that its Envoy follows the certificate and goes to a new EDS server; with --eds or --tls-name it follows the certificate
// alone.
package joinclient

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"strings"
	"time"
)

// The paths at the HTTP port of an EDS server.
const (
	JoinPath  = "/join"  // POST, with a Request that has a Secret
	RenewPath = "/renew" // POST, with a Request, by the certificate that the machine has
)

// Role is what a machine is for.
type Role string

// The roles. Each has a certificate, by which it reads from EDS servers and follows services.
const (
	Upstream Role = "upstream" // runs programs: it is a member of the pool, and registers endpoints
	Envoy    Role = "envoy"    // runs Envoys or gRPC programs alone
	EDS      Role = "eds"      // runs an EDS server: it lets machines in, too
	Operator Role = "operator" // is a person's, who changes what is served
)

// Roles are all of them, the default first.
var Roles = []Role{Upstream, Envoy, EDS, Operator}

// Member reports whether the machine has the pool's keys.
func (r Role) Member() bool { return r == Upstream || r == EDS }

// Invitation is what a token says.
type Invitation struct {
	CA     [sha256.Size]byte // the SHA-256 of the certificate of a CA that the server's own one is from
	Secret [16]byte
}

// tokenPrefix makes leaked tokens easy to find for secret scanners.
const tokenPrefix = "rollcall_join_"

// String returns the token.
func (i Invitation) String() string {
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(append(i.CA[:], i.Secret[:]...))
}

// ParseInvitation reads a token.
func ParseInvitation(token string) (i Invitation, err error) {
	text, ok := strings.CutPrefix(strings.TrimSpace(token), tokenPrefix)
	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if !ok || err != nil || len(b) != len(i.CA)+len(i.Secret) {
		return i, errors.New("it is no token of an invitation: copy the whole line that `rollcall invite` has printed")
	}
	copy(i.Secret[:], b[copy(i.CA[:], b):])
	return i, nil
}

// Trusts reports whether the invitation is from a CA with this certificate.
func (i Invitation) Trusts(der []byte) bool {
	sum := sha256.Sum256(der)
	return subtle.ConstantTimeCompare(sum[:], i.CA[:]) == 1
}

// Request is what a machine sends.
type Request struct {
	Secret string `json:"secret,omitempty"` // that of the invitation, in base64 (URL, no padding)
	CSR    string `json:"csr,omitempty"`    // a certificate request in PEM, signed with the machine's own key; "": the certificate is still good
	Name   string `json:"name,omitempty"`   // that the machine would like to have, such as its host name
	Port   uint16 `json:"port,omitempty"`   // where it listens for the moment, so that the server can try to reach it
}

// Answer is what it gets.
type Answer struct {
	Name        string    `json:"name"` // of the machine in the fleet
	Role        Role      `json:"role"`
	Fleet       string    `json:"fleet"`                 // the pool's name
	Address     string    `json:"address"`               // the IP address from which the machine has come
	Unreached   string    `json:"unreached,omitempty"`   // why the server does not reach it at Port
	Certificate string    `json:"certificate,omitempty"` // PEM, with the certificates between it and the CA; "" without a CSR
	CA          string    `json:"ca"`                    // PEM: the CAs of servers and machines
	EDSPublic   []string  `json:"eds_public,omitempty"`  // the public keys of the EDS servers: lines for --eds-pub
	Keys        *Keys     `json:"keys,omitempty"`        // of the pool, for its members
	Authority   []byte    `json:"authority,omitempty"`   // what an EDS server needs in order to let machines in
	Revoked     []byte    `json:"revoked,omitempty"`     // for an EDS server: the machines that are not to get Keys
	Servers     []Server  `json:"servers"`               // all EDS servers that are known, the one that answers first
	Now         time.Time `json:"now"`                   // the server's clock
}

// Keys are the keys of gossip.
type Keys struct {
	Since int64    `json:"since"` // the newest change of the list that the server knows, in milliseconds since 1970: older lists change nothing
	Keys  []string `json:"keys"`  // base64, the one to encrypt with first
}

// Server is an EDS server as other machines reach it.
type Server struct {
	HTTP   string `json:"http"` // ip:port, over TLS
	XDS    string `json:"xds"`  // the same
	Gossip string `json:"gossip"`
}
