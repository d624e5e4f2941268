package sitecheck_test

import (
	"context"
	"encoding/json"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/sitecheck"
	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	shop          = "shop.example.org"
	first, second = "192.0.2.1", "192.0.2.2"
	forgotten     = "" // The state of a host that is not reported.
)

var refused = sitecheck.Result{Outcome: sitecheck.Failed, Reason: "refused"}

// world is the fleet, DNS and network around a Watcher, in virtual time. The test holds mu except while it waits.
type world struct {
	*testing.T
	mu      sync.Mutex
	watcher *sitecheck.Watcher
	stop    func()

	isOff     bool
	servers   sitecheck.Servers
	states    map[string]string // The state of each service's only endpoint.
	claims    map[string][]string
	settings  fleet.HTTPSettings
	operator  []route.Rule
	snapshot  *registry.Snapshot
	retiredAt map[string]time.Time // By service, or by host for a dismissal.

	awaitsCertificate bool

	dns       map[string][]string
	dnsErrors map[string]error            // By network, which is ip4 or ip6.
	results   map[string]sitecheck.Result // By address, or by host. The default is to pass.
	marks     map[string]string           // By address. The default is the first server's mark.

	lookups []string
	calls   map[string]int // By address.
	disk    []byte
	saves   int
}

// inWorld runs a test in which the service shop claims a host with two working addresses. No time has passed yet.
func inWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{
			T:         t,
			servers:   sitecheck.Servers{States: []sitecheck.ServerState{{Mark: "1", HasEnvoy: true}}},
			states:    map[string]string{"shop": registry.StateHealthy},
			claims:    map[string][]string{"shop": {shop}},
			retiredAt: make(map[string]time.Time),
			dns:       map[string][]string{shop: {first, second}},
			dnsErrors: make(map[string]error),
			results:   make(map[string]sitecheck.Result),
			marks:     make(map[string]string),
			calls:     make(map[string]int),
			disk:      []byte("{}"),
			stop:      func() {},
		}
		w.mu.Lock()
		w.restart()
		defer func() { w.stop() }()
		test(w)
	})
}

func (w *world) lock() (unlock func()) {
	w.mu.Lock()
	return w.mu.Unlock
}

// release lets the Watcher see the test's changes while f runs.
func (w *world) release(f func()) {
	w.decide()
	w.mu.Unlock()
	defer w.mu.Lock()
	f()
	synctest.Wait()
}

func (w *world) wait(d time.Duration) { w.release(func() { time.Sleep(d) }) }

func (w *world) restart() {
	w.stop()
	opts := sitecheck.Options{
		IsOff:     w.isOff,
		Snapshot:  func() *registry.Snapshot { defer w.lock()(); return w.snapshot },
		Servers:   func() sitecheck.Servers { defer w.lock()(); return w.servers },
		Operators: w,
		MachineAt: func(netip.Addr) (string, netip.Addr) { return "", netip.Addr{} },
		Lookup:    w.lookup,
		Call:      w.call,
		Save:      w.save,

		AwaitsCertificate: func(string) bool { defer w.lock()(); return w.awaitsCertificate },
	}
	if err := json.Unmarshal(w.disk, &opts.Saved); err != nil {
		w.Fatal(err)
	}
	watcher := sitecheck.New(opts)
	ctx, cancel := context.WithCancel(w.Context())
	go watcher.Run(ctx)
	w.watcher = watcher
	w.stop = func() { w.release(cancel) }
}

func (w *world) save(records map[string]*sitecheck.Record) {
	defer w.lock()()
	w.saves++
	var err error
	if w.disk, err = json.Marshal(records); err != nil {
		w.Error(err)
	}
}

func (w *world) decide() {
	snap := &registry.Snapshot{Knowledge: registry.Conditions{Settled: true}.Knowledge()}
	in := route.Input{Operator: w.operator}
	for _, name := range slices.Sorted(maps.Keys(w.states)) {
		endpoint := &registry.Endpoint{State: w.states[name], Served: w.states[name] == registry.StateHealthy}
		svc := registry.Service{Name: name, Endpoints: []*registry.Endpoint{endpoint}}
		if !endpoint.Served {
			svc.Last = endpoint
		}
		claimant := route.Service{Name: name, Alive: endpoint.Served, Settings: w.settings}
		for _, claim := range w.claims[name] {
			host, path, _ := strings.Cut(claim, "/")
			claimant.Routes = append(claimant.Routes, fleet.Route{Host: host, Prefix: "/" + path})
		}
		snap.Services = append(snap.Services, new(svc))
		in.Services = append(in.Services, claimant)
	}
	snap.Routes = route.Resolve(in)
	w.snapshot = snap
}

func (w *world) setRoute(host string) {
	w.operator = append(w.operator, route.Rule{
		Host: host, Prefix: "/",
		To:     []route.Target{{Service: "shop", Weight: 1}},
		Source: route.Operator,
	})
}

func (w *world) HasRetired(service string, since time.Time) bool {
	defer w.lock()()
	return !w.retiredAt[service].Before(since)
}

func (w *world) HasDismissed(host string, since time.Time) bool { return w.HasRetired(host, since) }

func (w *world) lookup(_ context.Context, network, host string) (found []netip.Addr, err error) {
	defer w.lock()()
	w.lookups = append(w.lookups, host)
	listed, known := w.dns[strings.TrimSuffix(host, ".")]
	if !known {
		listed = w.dns["*"]
	}
	if err := w.dnsErrors[network]; err != nil {
		return nil, err
	}
	for _, text := range listed {
		if ip := netip.MustParseAddr(text); ip.Is4() == (network == "ip4") {
			found = append(found, ip)
		}
	}
	if len(found) == 0 {
		return nil, &net.DNSError{IsNotFound: true}
	}
	return found, nil
}

func (w *world) call(_ context.Context, host string, ip netip.Addr) (string, sitecheck.Result) {
	defer w.lock()()
	w.calls[ip.String()]++
	for _, key := range []string{host, ip.String()} {
		if result, isSet := w.results[key]; isSet {
			return "", result
		}
	}
	mark, isSet := w.marks[ip.String()]
	if !isSet {
		mark = w.servers.States[0].Mark
	}
	return mark, sitecheck.Result{Outcome: sitecheck.Passed}
}

func (w *world) report() (found sitecheck.Report) {
	w.release(func() {
		for _, r := range w.watcher.Reports(time.Now()) {
			if r.Host == shop {
				found = r
			}
		}
	})
	return found
}

// expectAfter waits, and then checks the state of the host shop.
func (w *world) expectAfter(d time.Duration, state string) sitecheck.Report {
	w.Helper()
	w.wait(d)
	r := w.report()
	if r.State != state {
		w.Fatalf("after %s, the state is %q, want %q: %+v", d, r.State, state, r)
	}
	return r
}

// expectQuiet checks that the host shop is no problem at any time during d.
func (w *world) expectQuiet(d time.Duration) {
	w.Helper()
	for range d / time.Second {
		w.wait(time.Second)
		if r := w.report(); r.State == client.SiteDown || r.State == client.SiteDegraded {
			w.Fatalf("false alarm: %+v", r)
		}
	}
}
