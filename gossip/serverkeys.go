package gossip

import (
	"crypto/ed25519"
	"slices"
	"sync"

	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/auth/keyfile"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// watchEDSKeyFile reads Options.EDSKeyFile, if there is one, and makes trustedKeys return its current keys. The pool
// must run the returned watcher. onChange is called after the keys have changed.
func (o *Options) watchEDSKeyFile(onChange func()) (*reload.Watcher, error) {
	watcher := &reload.Watcher{Logger: o.Logger}
	if o.EDSKeyFile == "" {
		return watcher, nil
	}
	var err error
	o.fileKeys, err = reload.Watch(watcher, reload.Source[[]ed25519.PublicKey]{
		Paths: []string{o.EDSKeyFile},
		Read:  func() ([]ed25519.PublicKey, error) { return keyfile.ReadEDSPublic(o.EDSKeyFile) },
		Entries: func(keys []ed25519.PublicKey) (entries []string) {
			for _, key := range keys {
				entries = append(entries, string(key))
			}
			return entries
		},
		OnChange: func([]ed25519.PublicKey) { onChange() },
	})
	if len(o.EDSKeys) > 0 {
		return watcher, nil // These keys apply until the file can be read.
	}
	return watcher, err
}

// trustedKeys returns a function that returns the current public keys of the EDS servers.
func (o *Options) trustedKeys() func() []ed25519.PublicKey {
	fixed, file := o.EDSKeys, o.fileKeys
	return func() []ed25519.PublicKey {
		if keys := file.Get(); len(keys) > 0 {
			return keys
		}
		return fixed
	}
}

// serverClaims holds the announcements of the live members that claim to be EDS servers, whether or not they are
// trusted. An EDS server rarely announces itself again, so the stored announcements are verified again when the trusted
// keys change.
type serverClaims struct {
	// Held from the verification of an announcement until it is stored, so that a verdict based on old keys cannot
	// overwrite a newer one. It is acquired before memberTable.mu.
	mu     sync.Mutex
	byName map[string]serverClaim
}

type serverClaim struct {
	node      memberlist.Node
	isTrusted bool
}

// record remembers n if it claims to be an EDS server. m is the result of decoding n. The caller must hold mu.
func (c *serverClaims) record(n *memberlist.Node, m fleet.Member) {
	claimsToBeServer := m.Role == fleet.RoleEDS || m.Quarantine == errUnsignedServer.Error()
	if m.Liveness != fleet.Alive || !claimsToBeServer {
		delete(c.byName, n.Name)
		return
	}
	if c.byName == nil {
		c.byName = make(map[string]serverClaim)
	}
	node := memberlist.Node{Name: n.Name, Addr: slices.Clone(n.Addr), Port: n.Port, Meta: slices.Clone(n.Meta)}
	c.byName[n.Name] = serverClaim{node: node, isTrusted: m.Quarantine == ""}
}

// reverifyServers admits the EDS servers whose key has become trusted, and quarantines those whose key no longer is.
func (ms *memberTable) reverifyServers() {
	ms.claims.mu.Lock()
	defer ms.claims.mu.Unlock()
	for name, claim := range ms.claims.byName {
		if m := ms.decodeNode(&claim.node); (m.Quarantine == "") != claim.isTrusted {
			ms.claims.record(&claim.node, m)
			ms.put(name, m)
		}
	}
}
