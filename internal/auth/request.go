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

// maxFile limits the size of a file of tokens or of a policy, in bytes.
const maxFile = 4 << 20

// Options configure who may use the API.
type Options struct {
	TokenFile string // see ParseTokens; ""
	ClientCA  bool   // client certificates are verified

	// The roles of client certificates, by SPIFFE id or common name.
	Viewers, Operators, Registrars []string

	// Machine returns who has a certificate with this SPIFFE id, as one of a machine that has joined; nil: there are none.
	Machine func(id string) (Identity, bool)

	Files *reload.Follower // of the TokenFile
}

// Authenticator identifies the client of a request. Any goroutine may call its methods.
type Authenticator struct {
	tokens  *reload.Value[Tokens] // nil: none
	certs   map[string]Role
	machine func(id string) (Identity, bool) // nil: none
}

// New returns nil if o has no restrictions.
func New(o Options) (*Authenticator, error) {
	if o.TokenFile == "" && !o.ClientCA {
		return nil, nil
	}
	a := &Authenticator{certs: make(map[string]Role), machine: o.Machine}
	for _, id := range o.Registrars {
		a.certs[id] = Registrar
	}
	for _, id := range o.Viewers {
		a.certs[id] = Viewer
	}
	for _, id := range o.Operators {
		a.certs[id] = Operator
	}
	if o.TokenFile == "" {
		return a, nil
	}
	var err error
	a.tokens, err = reload.Follow(o.Files, reload.Source[Tokens]{
		Paths: []string{o.TokenFile}, Read: func() (Tokens, error) { return readTokens(o.TokenFile) }, Entries: Tokens.entries,
	})
	return a, err
}

// readTokens returns a reload.Incomplete error for a file without a token.
func readTokens(path string) (Tokens, error) {
	file, err := reload.ReadFile(path, maxFile)
	if err != nil {
		return Tokens{}, fmt.Errorf("--http-tokens: %w", err)
	}
	t, err := ParseTokens(file)
	if err == nil && len(t.list) == 0 {
		err = &reload.Incomplete{Err: errors.New("it holds no token: `rollcall keygen token` makes one")}
	}
	if err != nil {
		err = fmt.Errorf("--http-tokens %s: %w", path, err)
	}
	return t, err
}

var errToken = errors.New("the token is not known here")

// Identify returns the client of a request: the zero Identity without credentials, and an error if
// they are invalid. A token has priority over a certificate.
func (a *Authenticator) Identify(r *http.Request) (Identity, error) {
	if header := r.Header.Get("Authorization"); header != "" {
		scheme, token, _ := strings.Cut(header, " ")
		if !strings.EqualFold(scheme, "Bearer") || a.tokens == nil {
			return Identity{}, errToken
		}
		id, ok := a.tokens.Get().Find(strings.TrimSpace(token))
		if !ok {
			return Identity{}, errToken
		}
		return id, nil
	}
	if err := certs.Expired(r.TLS, time.Now()); err != nil {
		return Identity{}, err
	}
	name, err := certs.ID(r.TLS)
	if a.machine != nil && err == nil {
		if id, ok := a.machine(name); ok {
			return id, nil
		}
	}
	return Identity{Name: name, Role: a.certs[name]}, err
}
