// Package auth identifies the clients of an EDS server and their roles, by bearer token or client certificate. It also
// implements the policy that limits which services each Envoy may read.
//
// The token file stores only the SHA-256 hash of each token. An ID that contains "://", such as a SPIFFE ID, only
// matches a URI SAN, and any other ID only matches a common name. A certificate with both a SPIFFE ID and another URI
// is rejected, and so is a node ID with control characters. Without client certificates, the policy uses the node ID,
// which a client can choose freely, so it only separates honest clients.
package auth

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/rollcall-fleet/rollcall/internal/config/textfile"
	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
)

// Role determines what a client of the API may do.
type Role string

// The roles.
const (
	Viewer   Role = "viewer"   // May read.
	Operator Role = "operator" // May read and make changes.

	Registrar Role = "registrar" // May only register endpoints.

	Machine Role = "machine" // A joined machine, which may read and register endpoints. Not valid in a token file.
)

// ParseRole returns the role with the name s, in any letter case.
func ParseRole(s string) (Role, error) {
	switch r := Role(strings.ToLower(s)); r {
	case Viewer, Operator, Registrar:
		return r, nil
	default:
		return "", fmt.Errorf("role %q is invalid: want viewer, operator or registrar", s)
	}
}

// Includes reports whether r has all the permissions of the other role. Operator includes every role, and Machine
// includes Viewer and Registrar.
func (r Role) Includes(other Role) bool {
	switch r {
	case Operator:
		return true
	case Machine:
		return other == Machine || other == Viewer || other == Registrar
	default:
		return r == other && other != ""
	}
}

// Identity is an authenticated client of the API.
type Identity struct {
	Name string
	Role Role // Empty if the client has no access to the API.

	// Services is the comma-separated list of services that a Registrar may register. Empty means any service.
	Services string
}

// MayRegister reports whether id may register endpoints of service, and whether that is because Services lists it
// explicitly.
func (id Identity) MayRegister(service string) (allowed, listed bool) {
	if id.Role != Registrar || id.Services == "" {
		return id.Role.Includes(Registrar), false
	}
	listed = slices.Contains(strings.Split(id.Services, ","), service)
	return listed, listed
}

type identityKey struct{}

// WithIdentity returns a context that carries the identity of the request's client.
func WithIdentity(ctx context.Context, id Identity) context.Context {
	return context.WithValue(ctx, identityKey{}, id)
}

// IdentityOf returns the identity in ctx. It returns false if authentication is not required.
func IdentityOf(ctx context.Context) (id Identity, ok bool) {
	id, ok = ctx.Value(identityKey{}).(Identity)
	return id, ok
}

// The limits of a token file.
const (
	maxTokens  = 10_000
	maxNameLen = 200 // In bytes.
)

// tokenPrefix makes leaked tokens easy to find for secret scanners.
const tokenPrefix = "rollcall_"

// NewToken generates a token with 256 random bits for id. It also returns the line to add to the token file.
func NewToken(id Identity) (token, line string, err error) {
	if err := checkName(id.Name); err != nil {
		return "", "", err
	}
	secret := make([]byte, 32)
	if _, err := rand.Read(secret); err != nil {
		return "", "", fmt.Errorf("make a token: %w", err)
	}
	token = tokenPrefix + base64.RawURLEncoding.EncodeToString(secret)
	hash := sha256.Sum256([]byte(token))
	return token, strings.TrimSpace(fmt.Sprintf("%s %s %s %s",
		id.Role, id.Name, hex.EncodeToString(hash[:]), id.Services)), nil
}

// looksLikeToken reports whether word has the form of a token from NewToken.
func looksLikeToken(word string) bool {
	return strings.HasPrefix(word, tokenPrefix) && len(word) >= len(tokenPrefix)+32
}

// Tokens is an immutable set of accepted tokens.
type Tokens struct{ list []tokenEntry }

type tokenEntry struct {
	hash [sha256.Size]byte
	id   Identity
}

// ParseTokens parses a token file. Each line has a role, a name and the SHA-256 hash of the token in hex. Empty lines
// and comments are ignored. A name may have several tokens with the same role, which allows rotation.
func ParseTokens(file []byte) (Tokens, error) {
	var t Tokens
	roles, hashes := make(map[string]Role), make(map[[sha256.Size]byte]bool)
	err := textfile.Lines(file, func(line string) error {
		e, err := parseEntry(line)
		// The original error might quote the token.
		if err != nil && slices.ContainsFunc(strings.Fields(line), looksLikeToken) {
			return errors.New("it contains a secret token: " +
				"want the line that `rollcall keygen token` prints to standard error")
		}
		if err != nil {
			return err
		}
		switch role, known := roles[e.id.Name]; {
		case hashes[e.hash]:
			return errors.New("the same token is listed twice")
		case known && role != e.id.Role:
			return fmt.Errorf("%s is already listed as %s", e.id.Name, role)
		case len(t.list) == maxTokens:
			return fmt.Errorf("more than %d tokens", maxTokens)
		}
		roles[e.id.Name], hashes[e.hash] = e.id.Role, true
		t.list = append(t.list, e)
		return nil
	})
	if err != nil {
		return Tokens{}, err
	}
	return t, nil
}

// parseEntry parses one line of a token file. Its errors quote only the role and the name, because they appear in the
// log and in rollcall status.
func parseEntry(line string) (e tokenEntry, err error) {
	fields := strings.Fields(line)
	// A registrar's line may end with the list of services that it may register.
	if len(fields) > 3 && fields[0] == string(Registrar) {
		services := userinput.List(strings.Join(fields[3:], " "))
		if slices.ContainsFunc(services, func(name string) bool { return strings.Contains(name, " ") }) {
			return e, errors.New("want commas between the services of a registrar, such as payments, users")
		}
		if e.id.Services, fields = strings.Join(services, ","), fields[:3]; e.id.Services == "" {
			return e, errors.New("the list of a registrar's services is empty: " +
				"list them, or end the line after the SHA-256 to allow any service")
		}
	}
	if len(fields) != 3 {
		return e, errors.New(
			"want a role, a name and a SHA-256, as `rollcall keygen token` writes them to standard error; " +
				"its standard output is the secret token, which belongs to the client")
	}
	if e.id.Role, err = ParseRole(fields[0]); err != nil {
		return e, err
	}
	if e.id.Name = fields[1]; checkName(e.id.Name) != nil {
		return e, checkName(e.id.Name)
	}
	hash, err := hex.DecodeString(fields[2])
	if err != nil || copy(e.hash[:], hash) != sha256.Size || len(hash) != sha256.Size {
		return e, fmt.Errorf("the value after %s is not a SHA-256 in hex (rollcall keygen token generates these lines)",
			e.id.Name)
	}
	return e, nil
}

func checkName(name string) error {
	switch {
	case name == "":
		return fmt.Errorf("the name is empty")
	case len(name) > maxNameLen:
		return fmt.Errorf("the name is %d bytes long, at most %d are allowed", len(name), maxNameLen)
	case !utf8.ValidString(name) ||
		strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsGraphic(r) || unicode.IsSpace(r) }):
		return fmt.Errorf("name %q has spaces or unprintable characters", name)
	}
	return nil
}

// Find returns the owner of a token. It runs in constant time, so that timing reveals nothing about a guess.
func (t Tokens) Find(token string) (id Identity, ok bool) {
	hash := sha256.Sum256([]byte(token))
	for i := range t.list {
		if subtle.ConstantTimeCompare(hash[:], t.list[i].hash[:]) == 1 {
			id, ok = t.list[i].id, true
		}
	}
	return id, ok
}
