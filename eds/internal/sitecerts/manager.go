// Package sitecerts obtains and renews the certificates of the fleet's sites from an ACME CA, and hands them to the Envoys.
//
// The EDS servers order, because a CA issues only a few certificates for a name in a week, however many Envoys there are.
// They share one account, and the answer to a challenge depends only on that account. Any Envoy can therefore answer any
// challenge, and no request from the internet reaches an EDS server.
//
// The servers take turns instead of locking. Each pulls the others' records over HTTPS, and never by gossip, which every
// upstream can read. Before a server orders, it records its attempt and pulls once more, so that one of two rivals gives
// way. In a partition each side may order, which costs a second certificate and does no other harm.
//
// The decisions are pure functions: hosts.go says which hosts get a certificate, and schedule.go when and from which
// server. A Manager feeds them and carries them out.
package sitecerts

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
	"github.com/rollcall-fleet/rollcall/internal/database"
)

const (
	tickInterval = time.Second

	// The check of a new host fails until the Envoys have learned of it, so it is repeated quickly for a while. Its
	// result is not shown during that time.
	quickCheckPeriod   = 10 * time.Second
	quickCheckInterval = time.Second
	checkInterval      = 8 * time.Second

	// directoryMemory is how long another server's CA counts as in use after its last response. It covers a restart of
	// that server, during which this one would otherwise replace all of its certificates.
	directoryMemory = 5 * time.Minute

	maxConcurrentChecks  = 64
	maxConcurrentOrders  = 10
	maxConcurrentWindows = 4
)

// Options holds the dependencies of a Manager. All of them are required.
type Options struct {
	Self       string // This server's gossip address, which is its name among the servers.
	Directory  string // The URL of the CA.
	Thumbprint string // The thumbprint of the account's key.
	CA         CA
	Check      func(ctx context.Context, host string) CheckResult

	// Routes returns the routing table, and whether this server has discovered the fleet since it started.
	Routes func() (table *route.Table, isSettled bool)
	// LastRevocation returns when a machine with access to the keys was last revoked, or the zero time.
	LastRevocation func() time.Time

	Peers func() []string // Returns the API addresses of the other EDS servers.
	Pull  func(ctx context.Context, peer string, after sitekeys.Cursor) (PeerResponse, error)

	DB     database.Transactor
	Logger *slog.Logger
}

// Manager is one EDS server's part of automatic HTTPS. Its methods are safe for concurrent use.
type Manager struct {
	opts  Options
	store *store

	checks, orders, windows errgroup.Group

	mu        sync.Mutex // Guards the fields below. It is never held during I/O, and is locked before the store.
	table     *route.Table
	isSettled bool
	routed    []string              // The result of certifiableHosts for table.
	inUse     map[string]bool       // The result of hostsInUse for table.
	wanted    map[string]*hostState // The routed hosts for which some Envoy has no certificate of its own.
	envoys    map[envoyID]envoyState
	peers     map[string]peerState
	hasPulled bool // Whether every peer has been asked since this server settled.
	// When another server last said that it uses a CA, by the URL of that CA.
	directorySeenAt map[string]time.Time
}

// hostState is what only this server knows about a host.
type hostState struct {
	dueSince  time.Time // Since when the host has needed a certificate, or zero.
	check     *CheckResult
	checkedAt time.Time
	// Since when hostInput.isReady has been true with readyAfter as the last attempt, or zero.
	readySince time.Time
	readyAfter *Attempt

	window       Window
	windowOf     *Certificate // The certificate that window and nextWindowAt refer to.
	nextWindowAt time.Time

	isChecking, isOrdering, isFetchingWindow bool // Which tasks are running for the host.
}

// Open loads the stored certificates. Call Run to start ordering.
func Open(opts Options) (*Manager, error) {
	store, err := openStore(opts.DB, opts.Logger)
	if err != nil {
		return nil, err
	}
	m := &Manager{
		opts:   opts,
		store:  store,
		wanted: make(map[string]*hostState),
		envoys: make(map[envoyID]envoyState),
		peers:  make(map[string]peerState),

		directorySeenAt: make(map[string]time.Time),
	}
	m.checks.SetLimit(maxConcurrentChecks)
	m.orders.SetLimit(maxConcurrentOrders)
	m.windows.SetLimit(maxConcurrentWindows)
	return m, nil
}

// Run orders certificates and syncs with the other servers until ctx is done. It contacts neither the CA nor DNS unless an
// Envoy needs a certificate.
func (m *Manager) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { repeat(ctx, sitekeys.PollInterval, func() { m.pullFromAll(ctx) }) })
	wg.Go(func() { repeat(ctx, tickInterval, m.flush) })
	repeat(ctx, tickInterval, func() { m.tick(ctx, time.Now()) })
	wg.Wait()
	for _, tasks := range []*errgroup.Group{&m.checks, &m.orders, &m.windows} {
		_ = tasks.Wait() // The tasks record their own errors.
	}
	m.flush()
}

func repeat(ctx context.Context, interval time.Duration, f func()) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for ctx.Err() == nil {
		f()
		select {
		case <-ctx.Done():
		case <-ticker.C:
		}
	}
}

// flush saves the store. The status report already shows a database that cannot be written.
func (m *Manager) flush() {
	if err := m.store.flush(); err != nil {
		m.opts.Logger.Debug("cannot save the sites' certificates", "err", err)
	}
}

// tick starts the tasks that are due.
func (m *Manager) tick(ctx context.Context, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.updateHosts(now)
	if !m.isSettled || !m.hasPulled {
		return
	}
	fleetWide, servers := m.fleetInput(now), m.turnTakers()
	// The hosts that have waited longest for a check come first, so that the limit on checks starves none.
	hosts := slices.SortedFunc(maps.Keys(m.wanted), func(a, b string) int {
		return m.wanted[a].checkedAt.Compare(m.wanted[b].checkedAt)
	})
	for _, host := range hosts {
		state, in := m.wanted[host], m.hostInput(fleetWide, host)
		state.observe(in)
		if in.isDue() {
			m.startCheck(ctx, in, state)
		}
		if in.isReady() && now.Sub(state.readySince) >= in.delay(m.opts.Self, servers) {
			m.startOrder(ctx, in, state)
		}
		m.startWindowFetch(ctx, in, state)
	}
}

// updateHosts works out which hosts need a certificate, and forgets what is no longer needed. The caller must hold mu.
func (m *Manager) updateHosts(now time.Time) {
	table, isSettled := m.opts.Routes()
	m.isSettled = isSettled
	if table != m.table {
		m.table = table
		m.routed = certifiableHosts(table, m.opts.Directory)
		m.inUse = hostsInUse(table)
	}
	maps.DeleteFunc(m.envoys, func(_ envoyID, e envoyState) bool { return now.Sub(e.seenAt) > envoyTTL })
	maps.DeleteFunc(m.directorySeenAt, func(_ string, at time.Time) bool { return now.Sub(at) > directoryMemory })
	wanted := make(map[string]*hostState, len(m.wanted))
	for _, host := range m.routed {
		stored := m.store.get(host)
		// A host that never had a certificate, and whose service has stopped, was probably mistyped. No command removes
		// the route that such a service leaves behind.
		isLeftover := stored.Certificate == nil && !m.inUse[host]
		if isLeftover || m.countEnvoys(stored).Of == 0 {
			continue
		}
		wanted[host] = m.wanted[host]
		if wanted[host] == nil {
			wanted[host] = new(hostState)
		}
	}
	m.wanted = wanted
	if isSettled {
		m.store.deleteFunc(func(r Record) bool {
			_, isRouted := slices.BinarySearch(m.routed, r.Host)
			return !isRouted && r.isObsolete(now)
		})
	}
}

// fleetInput returns the part of a hostInput that is the same for all hosts. The caller must hold mu.
func (m *Manager) fleetInput(now time.Time) hostInput {
	return hostInput{
		now:             now,
		directory:       m.opts.Directory,
		peerDirectories: slices.Collect(maps.Keys(m.directorySeenAt)),
		lastRevocation:  m.opts.LastRevocation(),
	}
}

// hostInput completes the result of fleetInput for one host. The caller must hold mu.
func (m *Manager) hostInput(in hostInput, host string) hostInput {
	in.Record = m.store.get(host).Record
	if state := m.wanted[host]; state != nil {
		in.check = state.check
		if state.windowOf == in.Certificate {
			in.window = state.window
		}
	}
	return in
}

// observe keeps track of how long the host has been due and ready.
func (s *hostState) observe(in hostInput) {
	switch {
	case !in.isDue():
		s.dueSince = time.Time{}
		s.check = nil
	case s.dueSince.IsZero():
		s.dueSince = in.now
	}
	switch {
	case !in.isReady():
		s.readySince = time.Time{}
	case s.readySince.IsZero(), s.readyAfter != in.Attempt:
		// After each attempt the servers' turns begin again. See hostInput.delay.
		s.readySince = in.now
		s.readyAfter = in.Attempt
	}
}

// startCheck checks a host that is due, unless it was checked recently. Every server does so, even out of turn, so
// that each can say what is wrong. The caller must hold mu.
func (m *Manager) startCheck(ctx context.Context, in hostInput, state *hostState) {
	interval := checkInterval
	if state.check == nil || in.now.Sub(state.dueSince) < quickCheckPeriod {
		interval = quickCheckInterval
	}
	if state.isChecking || in.now.Sub(state.checkedAt) < interval {
		return
	}
	state.isChecking = m.checks.TryGo(func() error {
		result := m.opts.Check(ctx, in.Host)
		m.mu.Lock()
		defer m.mu.Unlock()
		state.isChecking = false
		state.check = &result
		state.checkedAt = in.now
		return nil
	})
}
