package joinserver

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/database"
)

const (
	day          = 24 * time.Hour
	caLifetime   = 10 * 365 * day
	leafLifetime = 90 * day // For machines and servers, which renew after a third of it.
	backdate     = day      // Certificates are backdated for machines whose clocks are behind.

	// caRenewBefore is how long before its expiry a CA gets a successor. The successor signs nothing until every
	// machine has renewed and therefore trusts it.
	caRenewBefore = 365 * day
	// caTrustedAfter is the time from a CA's NotBefore until every machine has renewed its certificate and trusts the CA.
	caTrustedAfter = backdate + leafLifetime
)

// storedCA is a CA as it is stored on disk and sent to other EDS servers.
type storedCA struct {
	Cert []byte `json:"Cert"`
	Key  []byte `json:"Key"` // Both fields are in PEM.
}

// secrets holds the private keys that only EDS servers have.
type secrets struct {
	CAs        []storedCA `json:"cas"`
	EDSKeySeed []byte     `json:"eds"` // Seed of the Ed25519 key with which EDS servers sign.
}

// Authority manages a fleet's CAs, which sign the certificates of its EDS servers and machines. There is more than one
// while an expiring CA is being replaced. Its methods are safe for concurrent use.
type Authority struct {
	db database.Transactor

	mu         sync.Mutex  // Guards the fields below. Every TLS handshake locks it, so it is not held during writes.
	cas        []*certs.CA // Oldest first.
	signingKey ed25519.PrivateKey
	serverCert *tls.Certificate // This server's certificate. Nil until it is first needed.
	serverCA   *certs.CA        // The CA that signed serverCert.
	serverLeaf certs.Leaf       // Template for serverCert.
}

// secretsTable has a single record, under secretsKey.
var secretsTable = database.Table[secrets]{Bucket: "authority"}

const secretsKey = "secrets"

// ErrOtherFleet means that the database contains the CA of a different fleet than the one that this machine has joined.
var ErrOtherFleet = errors.New("it contains the CA of another fleet, not the one that this machine has joined")

// OpenAuthority loads the authority from db. exported holds another server's secrets as returned by Export, and is
// merged in if it is not empty. If there is no CA from either source, a new one is created. hosts lists the names and
// addresses at which others reach this server.
func OpenAuthority(db database.Transactor, exported []byte, hosts []string) (*Authority, error) {
	a := &Authority{
		db: db,
		serverLeaf: certs.Leaf{
			Name:     "rollcall eds",
			ID:       spiffeID(EDS, "server", ""),
			Hosts:    append([]string{"127.0.0.1", "::1", "localhost"}, hosts...),
			Validity: leafLifetime,
			Backdate: backdate,
		},
	}
	var stored []secrets
	err := db.View(func(tx *bbolt.Tx) error {
		var unreadable error
		err := secretsTable.Read(tx, func(_ string, s secrets) error {
			stored = append(stored, s)
			return nil
		}, func(err error) { unreadable = err })
		return errors.Join(err, unreadable)
	})
	if err != nil {
		return nil, fmt.Errorf("read the fleet's CA from the database: %w", err)
	}
	for _, s := range stored {
		if _, err := a.addSecrets(s); err != nil {
			return nil, fmt.Errorf("read the fleet's CA from the database: %w", err)
		}
	}
	storedCAs := len(a.cas)
	if len(exported) > 0 {
		overlaps, err := a.addExported(exported)
		if err == nil && storedCAs > 0 && !overlaps {
			err = ErrOtherFleet
		}
		if err != nil {
			return nil, err
		}
	}
	if len(a.cas) > storedCAs {
		return a, a.save()
	}
	if storedCAs > 0 {
		return a, nil
	}
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make the key of the EDS servers: %w", err)
	}
	a.signingKey = key
	return a, a.createCA(time.Now())
}

// createCA creates and saves a new CA. The caller must not hold mu.
func (a *Authority) createCA(now time.Time) error {
	c, err := certs.NewCA("rollcall "+now.UTC().Format(time.DateOnly), caLifetime)
	if err != nil {
		return err
	}
	a.mu.Lock()
	a.cas = append(a.cas, c)
	a.mu.Unlock()
	return a.save()
}

// addSecrets adds the CAs in s that are new, and reports whether s also had a known one. The caller must hold mu or have
// exclusive access.
func (a *Authority) addSecrets(s secrets) (overlaps bool, err error) {
	var read []*certs.CA
	for _, c := range s.CAs {
		if slices.ContainsFunc(a.cas, func(have *certs.CA) bool { return bytes.Equal(have.PEM, c.Cert) }) {
			overlaps = true
			continue
		}
		parsed, err := certs.ParseCA(c.Cert, c.Key)
		if err != nil {
			return overlaps, err
		}
		read = append(read, parsed)
	}
	if len(s.EDSKeySeed) != ed25519.SeedSize {
		return overlaps, errors.New("the key of the EDS servers is missing")
	}
	a.cas = append(a.cas, read...)
	slices.SortFunc(a.cas, func(a, b *certs.CA) int { return a.Certificate().NotAfter.Compare(b.Certificate().NotAfter) })
	if a.signingKey == nil {
		a.signingKey = ed25519.NewKeyFromSeed(s.EDSKeySeed)
	}
	return overlaps, nil
}

func (a *Authority) secrets() secrets {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := secrets{EDSKeySeed: a.signingKey.Seed()}
	for _, c := range a.cas {
		s.CAs = append(s.CAs, storedCA{c.PEM, c.KeyPEM})
	}
	return s
}

// save writes the secrets to disk. It reads them within the transaction, so that the last of several concurrent calls
// writes the newest. The caller must not hold mu.
func (a *Authority) save() error {
	err := a.db.Update(func(tx *bbolt.Tx) error {
		return secretsTable.Write(tx, map[string]secrets{secretsKey: a.secrets()}, nil)
	})
	if err != nil {
		return fmt.Errorf("write the fleet's CA to the database: %w", err)
	}
	return nil
}

// Export returns the secrets that another EDS server needs. The result includes the CAs' private keys.
func (a *Authority) Export() []byte {
	b, _ := json.Marshal(a.secrets()) // Marshalling byte slices cannot fail.
	return b
}

// Merge adds the CAs that another EDS server exported, and reports whether any were new.
func (a *Authority) Merge(b []byte) (changed bool, err error) {
	if changed, err := a.mergeInMemory(b); !changed {
		return false, err
	}
	return true, a.save()
}

func (a *Authority) mergeInMemory(b []byte) (changed bool, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	before := len(a.cas)
	_, err = a.addExported(b)
	return len(a.cas) > before, err
}

// addExported is like addSecrets for the result of another server's Export.
func (a *Authority) addExported(b []byte) (overlaps bool, err error) {
	var s secrets
	if err = json.Unmarshal(b, &s); err == nil {
		overlaps, err = a.addSecrets(s)
	}
	if err != nil {
		return false, fmt.Errorf("read the CA of another EDS server: %w", err)
	}
	return overlaps, nil
}

// Renew drops expired CAs, and creates a successor if the newest CA expires within caRenewBefore. It must not be called
// concurrently with itself.
func (a *Authority) Renew(now time.Time) error {
	a.mu.Lock()
	last := a.cas[len(a.cas)-1]
	a.cas = slices.DeleteFunc(a.cas, func(c *certs.CA) bool { return now.After(c.Certificate().NotAfter) && c != last })
	a.mu.Unlock()
	if now.Add(caRenewBefore).Before(last.Certificate().NotAfter) {
		return nil
	}
	return a.createCA(now)
}

// signer returns the CA to sign with. That is the newest unexpired one that has existed for a whole certificate
// lifetime, because every machine has renewed since and so trusts it. Failing that, it is the oldest unexpired one. If
// all have expired, because a clock was wrong or the server was off, it is the newest. The caller must hold mu.
func (a *Authority) signer(now time.Time) *certs.CA {
	for _, c := range slices.Backward(a.cas) {
		if now.Sub(c.Certificate().NotBefore) > caTrustedAfter && now.Before(c.Certificate().NotAfter) {
			return c
		}
	}
	for _, c := range a.cas {
		if now.Before(c.Certificate().NotAfter) {
			return c
		}
	}
	return a.cas[len(a.cas)-1]
}

// SigningKey returns the key with which EDS servers sign their gossip.
func (a *Authority) SigningKey() ed25519.PrivateKey {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.signingKey
}

// PEM returns the certificates of all CAs.
func (a *Authority) PEM() []byte {
	a.mu.Lock()
	defer a.mu.Unlock()
	var all []byte
	for _, c := range a.cas {
		all = append(all, c.PEM...)
	}
	return all
}

// signerCertificate returns the certificate of the CA that currently signs.
func (a *Authority) signerCertificate() *x509.Certificate {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.signer(time.Now()).Certificate()
}

// limitInvitationTTL shortens ttl so that it expires no later than when the next CA starts signing. An invitation pins
// the CA that signs when it is created, so it cannot be used after that.
func (a *Authority) limitInvitationTTL(now time.Time, ttl time.Duration) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	current := a.signer(now)
	for _, c := range a.cas {
		for _, change := range []time.Time{c.Certificate().NotBefore.Add(caTrustedAfter), c.Certificate().NotAfter} {
			signerChanges := a.signer(change.Add(time.Nanosecond)) != current
			if !change.Before(now) && signerChanges {
				ttl = min(ttl, change.Sub(now))
			}
		}
	}
	return ttl
}

// Succession returns when the signing CA expires and when its successor takes over. Both are zero if no replacement is
// in progress.
func (a *Authority) Succession(now time.Time) (signerExpiry, takeover time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	signer := a.signer(now).Certificate()
	last := a.cas[len(a.cas)-1].Certificate()
	// Two servers may each have created a successor, so a newer CA alone does not mean a replacement.
	if signer == last || now.Add(caRenewBefore).Before(signer.NotAfter) {
		return signerExpiry, takeover
	}
	return signer.NotAfter, last.NotBefore.Add(caTrustedAfter)
}

// Sign issues a machine's certificate. It returns the PEM chain and its expiry time.
func (a *Authority) Sign(l certs.Leaf, public *ecdsa.PublicKey) (chain []byte, until time.Time, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	l.Validity = leafLifetime
	l.Backdate = backdate
	chain, err = a.signer(now).Sign(l, public)
	return chain, now.Add(leafLifetime), err
}

// serverCredentials returns this server's certificate, which it renews when due, and the pool of CAs for verifying
// peers. The chain includes the CA's certificate, because a joining machine knows only its hash.
func (a *Authority) serverCredentials() (*tls.Certificate, *x509.CertPool, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	trustedCAs := x509.NewCertPool()
	for _, c := range a.cas {
		trustedCAs.AddCert(c.Certificate())
	}
	// The certificate is replaced as soon as another CA signs, because new invitations pin that CA. The times are
	// compared by the wall clock, as clients do.
	signer := a.signer(now)
	if a.serverCA == signer {
		leaf := a.serverCert.Leaf
		renewAt := leaf.NotAfter.Add(-leafLifetime * 2 / 3)
		if now.After(leaf.NotBefore) && now.Before(renewAt) {
			return a.serverCert, trustedCAs, nil
		}
	}
	cert, key, err := signer.Issue(a.serverLeaf)
	if err != nil {
		return nil, nil, err
	}
	pair, err := tls.X509KeyPair(append(cert, signer.PEM...), key)
	if err != nil {
		return nil, nil, err
	}
	a.serverCert = &pair
	a.serverCA = signer
	return a.serverCert, trustedCAs, nil
}

// FoundedAt returns when the oldest CA was created.
func (a *Authority) FoundedAt() time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.cas[0].Certificate().NotBefore.Add(backdate)
}
