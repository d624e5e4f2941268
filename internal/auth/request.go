package auth

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// maxFileSize is the size limit of a token file or a policy file, in bytes.
const maxFileSize = 4 << 20

// Options configure who may use the API.
type Options struct {
	TokenFile string // Optional. See ParseTokens for the format.
	ClientCA  bool   // Whether client certificates are verified.

	// The client certificates that have each role, by SPIFFE ID or common name.
	Viewers, Operators, Registrars []string

	// IdentifyMachine returns the identity of the joined machine whose certificate has the given SPIFFE ID. It is nil
	// if machines cannot join.
	IdentifyMachine func(id string) (Identity, bool)

	Files *reload.Watcher // Reloads TokenFile when it changes.
}

// Authenticator identifies the client of an HTTP request by its bearer token or its client certificate, and looks up
// the client's role. It is safe for concurrent use.
type Authenticator struct {
	tokens          *reload.Value[Tokens] // Nil without a token file.
	certRoles       map[string]Role
	identifyMachine func(id string) (Identity, bool) // Nil if machines cannot join.
}

// New returns an Authenticator, or nil if o does not require authentication.
func New(o Options) (*Authenticator, error) {
	if o.TokenFile == "" && !o.ClientCA {
		return nil, nil
	}
	a := &Authenticator{certRoles: make(map[string]Role), identifyMachine: o.IdentifyMachine}
	// An ID that is in several lists gets the role that is assigned last.
	for _, id := range o.Registrars {
		a.certRoles[id] = Registrar
	}
	for _, id := range o.Viewers {
		a.certRoles[id] = Viewer
	}
	for _, id := range o.Operators {
		a.certRoles[id] = Operator
	}
	if o.TokenFile == "" {
		return a, nil
	}
	var err error
	a.tokens, err = reload.Watch(o.Files, reload.Source[Tokens]{
		Paths:          []string{o.TokenFile},
		Read:           func() (Tokens, error) { return readTokens(o.TokenFile) },
		Entries:        Tokens.entries,
		MayBecomeEmpty: true, // Deleting the last line revokes the last token.
	})
	return a, err
}

// readTokens reads a token file. It returns a reload.Incomplete error if the file contains no tokens.
func readTokens(path string) (Tokens, error) {
	file, err := reload.ReadFile(path, maxFileSize)
	if err != nil {
		return Tokens{}, fmt.Errorf("--http-tokens: %w", err)
	}
	t, err := ParseTokens(file)
	if err == nil && len(t.list) == 0 {
		err = &reload.Incomplete{Err: errors.New("it contains no tokens: create one with `rollcall keygen token`")}
	}
	if err != nil {
		err = fmt.Errorf("--http-tokens %s: %w", path, err)
	}
	return t, err
}

var errUnknownToken = errors.New("the token is not known here")

// Identify returns the identity of a request's client. It returns the zero Identity if there are no credentials, and an
// error if they are invalid. A token takes precedence over a certificate.
func (a *Authenticator) Identify(r *http.Request) (Identity, error) {
	if header := r.Header.Get("Authorization"); header != "" {
		scheme, token, _ := strings.Cut(header, " ")
		if !strings.EqualFold(scheme, "Bearer") || a.tokens == nil {
			return Identity{}, errUnknownToken
		}
		id, ok := a.tokens.Get().Find(strings.TrimSpace(token))
		if !ok {
			return Identity{}, errUnknownToken
		}
		return id, nil
	}
	if err := certs.CheckNotExpired(r.TLS, time.Now()); err != nil {
		return Identity{}, err
	}
	name, err := certs.ID(r.TLS)
	if a.identifyMachine != nil && err == nil {
		if id, ok := a.identifyMachine(name); ok {
			return id, nil
		}
	}
	return Identity{Name: name, Role: a.certRoles[name]}, err
}

// TokenNames returns the set of names in the token file. The Authenticator may be nil.
func (a *Authenticator) TokenNames() map[string]bool {
	if a == nil || a.tokens == nil {
		return nil
	}
	names := make(map[string]bool)
	for _, token := range a.tokens.Get().list {
		names[token.id.Name] = true
	}
	return names
}
