//go:build !race || long

package sitecerts_test

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/json"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/sitecerts"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

const (
	shop = "shop.example.org"
	day  = 24 * time.Hour
)

// testFleet is two EDS servers, an Envoy, DNS and a fake CA in virtual time.
type testFleet struct {
	t         *testing.T
	authority *certs.CA
	servers   [2]*server
	spareDisk *bbolt.DB

	mu sync.Mutex
	world
	orders []time.Time    // When the CA received each order.
	issued map[string]int // The number of certificates, by host.
	failed []time.Time    // When each validation failed.
	served map[string]sitekeys.Certificate
}

// world is what a test changes.
type world struct {
	routes         *route.Table
	address        string // What DNS lists for every host. The Envoys are at rightAddress.
	isBehindNAT    bool   // The servers cannot reach the Envoys.
	isHidden       bool   // The servers' resolver lacks the names, unlike the CA's.
	isPartitioned  bool
	hasEnvoy       bool
	ownNames       []string
	lifetime       time.Duration
	window         sitecerts.Window // Applies to the certificates that start before it.
	lastRevocation time.Time
	// onOrder is called at each step of an order. Its error ends the order.
	onOrder func(ctx context.Context, s *server, step string) error
	// forge replaces the certificate that the CA sends.
	forge func(host string, key *ecdsa.PublicKey) []byte
}

const rightAddress, wrongAddress = "192.0.2.1", "192.0.2.9"

type server struct {
	fleet      *testFleet
	name       string
	directory  string
	disk       *bbolt.DB
	isDiskFull atomic.Bool
	manager    atomic.Pointer[sitecerts.Manager] // Nil while the server is down.
	cancel     context.CancelFunc
	running    sync.WaitGroup
}

func simulate(t *testing.T, test func(t *testing.T, f *testFleet)) {
	t.Helper()
	disks := []*bbolt.DB{databasetest.New(t), databasetest.New(t), databasetest.New(t)}
	synctest.Test(t, func(t *testing.T) {
		authority, err := certs.NewCA("fake", 0)
		if err != nil {
			t.Fatal(err)
		}
		f := &testFleet{
			t: t, authority: authority, spareDisk: disks[2],
			address: rightAddress, hasEnvoy: true, lifetime: 90 * day,
			issued: make(map[string]int), served: make(map[string]sitekeys.Certificate),
		}
		for i, name := range []string{"a", "b"} {
			f.servers[i] = &server{fleet: f, name: name, directory: "https://ca.test/dir", disk: disks[i]}
		}
		ctx, cancel := context.WithCancel(t.Context())
		var envoy sync.WaitGroup
		defer envoy.Wait()
		defer cancel()
		for _, s := range f.servers {
			s.start()
			defer s.stop()
			envoy.Go(func() { f.pollAsEnvoy(ctx, s) })
		}
		time.Sleep(5 * time.Second)
		test(t, f)
	})
}

func (f *testFleet) change(edit func(*world)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	edit(&f.world)
}

func (f *testFleet) current() world {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.world
}

func (f *testFleet) setRoutes(hosts ...string) {
	table := &route.Table{}
	for _, host := range hosts {
		table.Rules = append(table.Rules, route.Rule{Host: host, Prefix: "/", Source: route.Operator})
	}
	f.change(func(w *world) { w.routes = table })
}

func (f *testFleet) pollAsEnvoy(ctx context.Context, s *server) {
	var cursor sitekeys.Cursor
	for ; ctx.Err() == nil; time.Sleep(sitekeys.PollInterval) {
		m, w := s.manager.Load(), f.current()
		if m == nil || !w.hasEnvoy {
			continue
		}
		response, err := m.AnswerEnvoy("edge", sitekeys.Request{After: cursor, OwnNames: w.ownNames})
		if err != nil {
			f.t.Error(err)
		}
		cursor = response.Cursor
		f.mu.Lock()
		for _, c := range response.Certificates {
			if c.Supersedes(f.served[c.Host]) {
				f.served[c.Host] = c
			}
		}
		f.mu.Unlock()
	}
}

// certificate returns what the Envoy presents for host.
func (f *testFleet) certificate(host string) sitekeys.Certificate {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.served[host]
}

// expectNewCertificate waits for the Envoy to get another certificate for host, and returns it.
func (f *testFleet) expectNewCertificate(host string, within time.Duration) sitekeys.Certificate {
	f.t.Helper()
	before := f.certificate(host)
	for deadline := time.Now().Add(within); f.certificate(host) == before; time.Sleep(time.Second) {
		if !time.Now().Before(deadline) {
			f.t.Fatalf("%s has no new certificate after %s: %+v", host, within, f.findings())
		}
	}
	return f.certificate(host)
}

func (f *testFleet) expectIssued(host string, want int) {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.issued[host] != want {
		f.t.Errorf("the CA has issued %d certificates for %s, want %d", f.issued[host], host, want)
	}
}

// counts returns how many orders the CA has received, and how many of them failed their validation.
func (f *testFleet) counts() (orders, failures int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.orders), len(f.failed)
}

func (f *testFleet) anyManager() *sitecerts.Manager {
	if m := f.servers[0].manager.Load(); m != nil {
		return m
	}
	return f.servers[1].manager.Load()
}

func (f *testFleet) findings() []sitecerts.Finding { return f.anyManager().Findings(time.Now()) }

func (s *server) list() []client.SiteCertificate { return s.manager.Load().List(time.Now()) }

func (s *server) start() {
	f, peer := s.fleet, s.fleet.servers[0]
	if peer == s {
		peer = f.servers[1]
	}
	m, err := sitecerts.Open(sitecerts.Options{
		Self: s.name, Directory: s.directory, Thumbprint: "thumbprint", CA: s, Check: f.check, DB: s,
		Routes:         func() (*route.Table, bool) { return f.current().routes, true },
		LastRevocation: func() time.Time { return f.current().lastRevocation },
		Peers:          func() []string { return []string{peer.name} },
		Pull:           peer.answer,
		Logger:         slog.New(slog.DiscardHandler),
	})
	if err != nil {
		f.t.Fatal(err)
	}
	var ctx context.Context
	ctx, s.cancel = context.WithCancel(f.t.Context())
	s.manager.Store(m)
	s.running.Go(func() { m.Run(ctx) })
}

// kill ends the server like SIGKILL: from now on it writes nothing, and answers nobody.
func (s *server) kill() {
	s.manager.Store(nil)
	s.cancel()
}

func (s *server) stop() {
	s.kill()
	s.running.Wait()
}

func (s *server) restart() {
	s.stop()
	s.start()
}

func (s *server) View(read func(*bbolt.Tx) error) error { return s.disk.View(read) }

func (s *server) Update(write func(*bbolt.Tx) error) error {
	if s.manager.Load() == nil || s.isDiskFull.Load() {
		return errors.New("no space left on device")
	}
	return s.disk.Update(write)
}

func (s *server) answer(_ context.Context, _ string, after sitekeys.Cursor) (response sitecerts.PeerResponse, err error) {
	time.Sleep(10 * time.Millisecond)
	m := s.manager.Load()
	if m == nil || s.fleet.current().isPartitioned {
		return response, errors.New("no route to host")
	}
	sent, err := json.Marshal(m.AnswerPeer(after))
	if err == nil {
		err = json.Unmarshal(sent, &response)
	}
	return response, err
}

func (f *testFleet) check(context.Context, string) sitecerts.CheckResult {
	w := f.current()
	if w.address == "" || w.isHidden {
		return sitecerts.CheckResult{IsNotInDNS: true, Problem: "the name is not in DNS"}
	}
	result := sitecerts.CheckResult{Addresses: []netip.Addr{netip.MustParseAddr(w.address)}}
	if w.address != rightAddress || w.isBehindNAT {
		time.Sleep(3 * time.Second)
		result.Problem = "DNS lists " + w.address + ", where port 80 does not answer"
	}
	return result
}

// orderSteps are the points at which world.onOrder is called.
var orderSteps = []string{"ordered", "validated", "issued"}

// Order implements sitecerts.CA.
func (s *server) Order(ctx context.Context, host string, key crypto.Signer, _ *x509.Certificate) (chain []byte, err error) {
	f, w := s.fleet, s.fleet.current()
	for _, step := range orderSteps {
		f.mu.Lock()
		switch {
		case step == "ordered":
			f.orders = append(f.orders, time.Now())
		case step == "validated" && f.address != rightAddress:
			f.failed = append(f.failed, time.Now())
			err = errors.New("the CA says: connection refused")
		case step == "issued":
			f.issued[host]++
			chain, err = f.authority.Sign(certs.Leaf{Hosts: []string{host}, Validity: w.lifetime}, key.Public().(*ecdsa.PublicKey))
		}
		f.mu.Unlock()
		if err == nil && w.onOrder != nil {
			err = w.onOrder(ctx, s, step)
		}
		time.Sleep(time.Second)
		if err != nil || ctx.Err() != nil {
			return nil, errors.Join(err, ctx.Err())
		}
	}
	if w.forge != nil {
		return w.forge(host, key.Public().(*ecdsa.PublicKey)), nil
	}
	return append(chain, f.authority.PEM...), nil
}

// RenewalWindow implements sitecerts.CA.
func (s *server) RenewalWindow(_ context.Context, leaf *x509.Certificate) (sitecerts.Window, time.Time, error) {
	if w := s.fleet.current().window; leaf.NotBefore.Add(time.Minute).Before(w.Start) {
		return w, time.Now().Add(time.Minute), nil
	}
	return sitecerts.Window{}, time.Now().Add(time.Minute), nil
}
