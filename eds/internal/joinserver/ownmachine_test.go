package joinserver

import (
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// ownMachine is the machine on which a server runs.
type ownMachine struct {
	*server
	dir joinclient.Dir
}

func (o *ownMachine) check(err error) {
	o.Helper()
	if err != nil {
		o.Fatal(err)
	}
}

func (o *ownMachine) key() string {
	public, err := o.dir.PublicKey()
	o.check(err)
	key, err := keyID(public)
	o.check(err)
	return key
}

// shiftCertificate gives the machine, and its record, the certificate of a day on which the clock had that offset.
func (o *ownMachine) shiftCertificate(offset time.Duration) {
	public, err := o.dir.PublicKey()
	o.check(err)
	chain, err := o.Authority.signer(time.Now()).Sign(certs.Leaf{Validity: offset + leafLifetime, Backdate: -offset}, public)
	o.check(err)
	o.check(o.dir.ReplaceCertificate(chain))
	m := o.Store.machine(o.key())
	m.CertExpiry = time.Now().Add(offset + leafLifetime)
	m.PresentedExpiry = m.CertExpiry
	_, err = o.Store.Upsert(m)
	o.check(err)
}

// otherFiles returns the contents of all files but the certificate and the key.
func (o *ownMachine) otherFiles() map[string]string {
	entries, err := os.ReadDir(string(o.dir))
	o.check(err)
	files := make(map[string]string)
	for _, e := range entries {
		if text, err := os.ReadFile(filepath.Join(string(o.dir), e.Name())); err == nil {
			files[e.Name()] = string(text)
		}
	}
	delete(files, "machine.pem")
	delete(files, "machine-key.pem")
	return files
}

func TestServerReplacesItsMachinesCertificateOnlyIfThatIsSafe(t *testing.T) {
	const peer = "192.0.2.6:8080"
	type step = func(*ownMachine)
	expired := func(o *ownMachine) { o.shiftCertificate(-100 * day) }
	early := func(o *ownMachine) { o.shiftCertificate(40 * day) }
	removed := func(o *ownMachine) { o.check(os.Remove(filepath.Join(string(o.dir), "machine.pem"))) }
	revoked := func(o *ownMachine) { _, err := o.Store.Revoke(o.key(), "alice", nil); o.check(err) }
	purged := func(o *ownMachine) { o.Store.machines.Delete(o.key()) }
	remembered := func(o *ownMachine) { o.RememberedServers = []string{o.at, peer} }
	peerJoined := func(o *ownMachine) {
		_, err := o.Store.Upsert(Machine{Key: "peer", Name: "peer", Role: EDS, Address: netip.MustParseAddrPort(peer).Addr()})
		o.check(err)
		o.check(o.Store.recordPeer(peer))
	}
	peerRevoked := func(o *ownMachine) { _, err := o.Store.Revoke("peer", "alice", nil); o.check(err) }
	peerLeft := func(o *ownMachine) {
		m := o.Store.machine("peer")
		m.LeftAt = time.Now()
		_, err := o.Store.Upsert(m)
		o.check(err)
	}
	otherFleet := func(o *ownMachine) { o.server = serve(o.T, databasetest.New(o.T), 2, nil) }
	const unchanged, sameKey, newKey = "unchanged", "same key", "new key"
	for name, tt := range map[string]struct {
		steps   []step
		want    string
		refusal string
	}{
		"it is valid":                      {nil, unchanged, ""},
		"it has expired":                   {[]step{expired}, sameKey, ""},
		"it is from the future":            {[]step{early}, sameKey, ""},
		"the record was purged":            {[]step{expired, purged}, newKey, ""},
		"the machine is revoked":           {[]step{expired, revoked}, unchanged, "the machine was revoked"},
		"revoked, and removed":             {[]step{revoked, removed}, newKey, ""},
		"the machine knows another server": {[]step{expired, remembered}, unchanged, "another EDS server may"},
		"the server has seen another":      {[]step{early, peerJoined}, unchanged, "another EDS server may"},
		"the other server was revoked":     {[]step{expired, remembered, peerJoined, peerRevoked}, sameKey, ""},
		"the other server has left":        {[]step{expired, remembered, peerJoined, peerLeft}, sameKey, ""},
		"another server, and removed":      {[]step{remembered, removed}, sameKey, ""},
		"another server, purged, removed":  {[]step{remembered, purged, removed}, sameKey, ""},
		"another server, revoked, removed": {[]step{remembered, revoked, removed}, unchanged, "the machine was revoked"},
		"the server is of another fleet":   {[]step{expired, otherFleet}, unchanged, ""},
	} {
		t.Run(name, func(t *testing.T) {
			o := &ownMachine{serve(t, databasetest.New(t), 1, nil), joinclient.Dir(filepath.Join(t.TempDir(), "machine"))}
			o.Servers = func() []joinclient.Server { return []joinclient.Server{{HTTP: o.at, XDS: o.at, Gossip: o.at}} }
			token, _, err := o.Invite(Invitation{Role: EDS, MaxUses: 1}, time.Minute)
			o.check(err)
			_, err = o.dir.Join(t.Context(), joinclient.Options{Server: o.at, Token: token, Name: "founder"})
			o.check(err)
			for _, step := range tt.steps {
				step(o)
			}
			readCert := func() string {
				text, _ := os.ReadFile(filepath.Join(string(o.dir), "machine.pem")) // It may have been removed.
				return string(text)
			}
			key, cert, files := o.key(), readCert(), o.otherFiles()

			err = o.CertifyOwnMachine(o.dir)
			if (err != nil) != (tt.refusal != "") || (err != nil && !strings.Contains(err.Error(), tt.refusal)) {
				t.Errorf("the error is %v, want %q", err, tt.refusal)
			}
			got := unchanged
			if o.key() != key {
				got = newKey
			} else if readCert() != cert {
				got = sameKey
			}
			if got != tt.want || !maps.Equal(o.otherFiles(), files) {
				t.Fatalf("got %s and the files %q, want %s and %q", got, o.otherFiles(), tt.want, files)
			}
			if got == unchanged {
				return
			}
			if until := time.Until(o.Store.machine(o.key()).UsableUntil()); (until - leafLifetime).Abs() > time.Hour {
				t.Errorf("the record says that the certificate expires in %s", until)
			}
			report, err := o.dir.Renew(t.Context())
			if err != nil || report.Name != "founder" || report.Role != EDS {
				t.Errorf("the renewal gives %+v (%v), want the name and role from before", report, err)
			}
		})
	}
}
