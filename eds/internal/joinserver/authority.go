// Package joinserver lets machines into the fleet. An operator makes an invitation; whoever shows its token gets a certificate of the
// fleet's own CA, and what else its role may have. EDS servers share which machines have joined, so that a revoked one is refused by
// all of them.
//
// Only checksums of invitations are stored. A second machine with the name of another one gets a part of its key added, so that
// the audit tells them apart. A server takes machines only where it has no certificates of another CA, which could sign the id
// of one. A revocation is in force also while the disk is full, or another server renews the machine's certificate.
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
	day      = 24 * time.Hour
	caLife   = 10 * 365 * day
	leafLife = 90 * day // of machines and of servers, which renew theirs after a third of it
	early    = day      // for machines whose clocks are behind

	// caLast is how long before its end a CA gets a successor. Machines trust that once they have renewed, and it signs nothing before.
	caLast = 365 * day
)

// ca is a CA on disk, and for other EDS servers.
type ca struct {
	Cert []byte `json:"Cert"`
	Key  []byte `json:"Key"` // PEM
}

// secrets are what EDS servers alone have.
type secrets struct {
	CAs []ca   `json:"cas"`
	EDS []byte `json:"eds"` // the seed of the key with which EDS servers sign
}

// Authority has the CAs of a fleet, which sign the certificates of its EDS servers and of its machines. Any goroutine may call its
// methods.
type Authority struct {
	db database.Transactor

	mu   sync.Mutex // guards the fields below
	cas  []*certs.CA
	eds  ed25519.PrivateKey
	own  *tls.Certificate // of this server; nil: to be made
	leaf certs.Leaf       // what is to be own
}

// secretsTable has one document.
var secretsTable = database.Table[secrets]{Bucket: "authority"}

const theSecrets = "secrets"

// ErrOtherFleet is returned for a database with the CA of another fleet than the one that the machine has joined.
var ErrOtherFleet = errors.New("it has the CA of another fleet than the one that this machine has joined")

// OpenAuthority returns the authority on disk. Where there is none, it begins with that of another server, given as Share returns it, or
// with a new one. Hosts are where others reach this server.
func OpenAuthority(db database.Transactor, given []byte, hosts []string) (*Authority, error) {
	a := &Authority{db: db, leaf: certs.Leaf{Name: "rollcall eds", ID: idOf(EDS, "server", ""), Hosts: append([]string{"127.0.0.1", "::1", "localhost"}, hosts...), Life: leafLife, Early: early}}
	var stored []secrets
	err := db.View(func(tx *bbolt.Tx) error {
		var unreadable error
		err := secretsTable.Read(tx, func(_ string, s secrets) error { stored = append(stored, s); return nil }, func(err error) { unreadable = err })
		return errors.Join(err, unreadable)
	})
	if err != nil {
		return nil, fmt.Errorf("read the fleet's CA from the database: %w", err)
	}
	for _, s := range stored {
		if _, err := a.add(s); err != nil {
			return nil, fmt.Errorf("read the fleet's CA from the database: %w", err)
		}
	}
	before := len(a.cas)
	if len(given) > 0 {
		shared, err := a.merge(given)
		if err == nil && before > 0 && !shared {
			err = ErrOtherFleet
		}
		if err != nil {
			return nil, err
		}
	}
	if len(a.cas) > before {
		return a, a.save()
	}
	if before > 0 {
		return a, nil
	}
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make the key of the EDS servers: %w", err)
	}
	a.eds = key
	return a, a.found(time.Now())
}

// found makes a CA. The caller holds mu, or is alone.
func (a *Authority) found(now time.Time) error {
	c, err := certs.NewCA("rollcall "+now.UTC().Format(time.DateOnly), caLife)
	if err != nil {
		return err
	}
	a.cas = append(a.cas, c)
	return a.save()
}

// add takes what is new in s, and reports whether any of it was known. The caller holds mu, or is alone.
func (a *Authority) add(s secrets) (shared bool, err error) {
	var read []*certs.CA
	for _, c := range s.CAs {
		if slices.ContainsFunc(a.cas, func(have *certs.CA) bool { return bytes.Equal(have.PEM, c.Cert) }) {
			shared = true
			continue
		}
		parsed, err := certs.ParseCA(c.Cert, c.Key)
		if err != nil {
			return shared, err
		}
		read = append(read, parsed)
	}
	if len(s.EDS) != ed25519.SeedSize {
		return shared, errors.New("the key of the EDS servers is missing")
	}
	a.cas = append(a.cas, read...)
	slices.SortFunc(a.cas, func(a, b *certs.CA) int { return a.Certificate().NotAfter.Compare(b.Certificate().NotAfter) })
	if a.eds == nil {
		a.eds = ed25519.NewKeyFromSeed(s.EDS)
	}
	return shared, nil
}

func (a *Authority) secrets() secrets {
	s := secrets{EDS: a.eds.Seed()}
	for _, c := range a.cas {
		s.CAs = append(s.CAs, ca{c.PEM, c.KeyPEM})
	}
	return s
}

func (a *Authority) save() error {
	err := a.db.Update(func(tx *bbolt.Tx) error {
		return secretsTable.Write(tx, map[string]secrets{theSecrets: a.secrets()}, nil)
	})
	if err != nil {
		return fmt.Errorf("write the fleet's CA to the database: %w", err)
	}
	return nil
}

// Share returns what another EDS server needs. It is as secret as the CA's key, which is in it.
func (a *Authority) Share() []byte {
	a.mu.Lock()
	defer a.mu.Unlock()
	b, _ := json.Marshal(a.secrets()) // never fails: it is text
	return b
}

// Merge takes what another EDS server has shared, and reports whether any of it was new.
func (a *Authority) Merge(b []byte) (news bool, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	before := len(a.cas)
	if _, err := a.merge(b); err != nil || len(a.cas) == before {
		return false, err
	}
	return true, a.save()
}

func (a *Authority) merge(b []byte) (shared bool, err error) {
	var s secrets
	if err = json.Unmarshal(b, &s); err == nil {
		shared, err = a.add(s)
	}
	if err != nil {
		return false, fmt.Errorf("read the CA of another EDS server: %w", err)
	}
	return shared, nil
}

// Renew gives the oldest CA a successor in time. It has one caller at a time.
func (a *Authority) Renew(now time.Time) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	last := a.cas[len(a.cas)-1]
	a.cas = slices.DeleteFunc(a.cas, func(c *certs.CA) bool { return now.After(c.Certificate().NotAfter) && c != last })
	if now.Add(caLast).Before(last.Certificate().NotAfter) {
		return nil
	}
	return a.found(now)
}

// signer returns the CA that signs: the newest one that all machines know, since they have renewed their certificates since it was made. If
// all of those have ended, since a clock was wrong or the server was off, it is the newest one. The caller holds mu.
func (a *Authority) signer(now time.Time) *certs.CA {
	for _, c := range slices.Backward(a.cas) {
		if now.Sub(c.Certificate().NotBefore) > early+leafLife && now.Before(c.Certificate().NotAfter) {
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

// Key returns the key with which EDS servers sign.
func (a *Authority) Key() ed25519.PrivateKey {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.eds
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

// root returns the certificate of the CA that signs at present.
func (a *Authority) root() *x509.Certificate {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.signer(time.Now()).Certificate()
}

// Succession returns when the CA that signs ends, and from when on its successor signs; zero times while it has none.
func (a *Authority) Succession(now time.Time) (ends, next time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	signer, last := a.signer(now).Certificate(), a.cas[len(a.cas)-1].Certificate()
	if signer == last || now.Add(caLast).Before(signer.NotAfter) { // two servers may each have made a successor
		return ends, next
	}
	return signer.NotAfter, last.NotBefore.Add(early + leafLife)
}

// Sign returns the certificate of a machine, as a chain in PEM, and when it ends.
func (a *Authority) Sign(l certs.Leaf, public *ecdsa.PublicKey) (chain []byte, until time.Time, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	l.Life, l.Early = leafLife, early
	chain, err = a.signer(now).Sign(l, public)
	return chain, now.Add(leafLife), err
}

// certificate returns that of this server, with its CA's: machines that join know that one alone.
func (a *Authority) certificate() (*tls.Certificate, *x509.CertPool, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	peers := x509.NewCertPool()
	for _, c := range a.cas {
		peers.AddCert(c.Certificate())
	}
	if a.own != nil && now.After(a.own.Leaf.NotBefore) && now.Before(a.own.Leaf.NotAfter.Add(-leafLife*2/3)) { // by the wall clock, as clients do
		return a.own, peers, nil
	}
	signer := a.signer(now)
	cert, key, err := signer.Issue(a.leaf)
	if err != nil {
		return nil, nil, err
	}
	pair, err := tls.X509KeyPair(append(cert, signer.PEM...), key)
	if err != nil {
		return nil, nil, err
	}
	a.own = &pair
	return a.own, peers, nil
}
