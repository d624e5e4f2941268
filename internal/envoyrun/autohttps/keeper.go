// Package autohttps is the part of automatic HTTPS that runs alongside an Envoy. It fetches the sites' certificates from
// the EDS servers, keeps a copy for the next start, and answers the CA's challenges.
package autohttps

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

const (
	// failureGrace is how long all servers may fail before that is reported, so that a restart goes unnoticed.
	failureGrace = 10 * time.Second
	// maxPages limits the requests of one poll. The next poll continues where it has stopped.
	maxPages = 100
)

// Options configures a Keeper. All fields are required.
type Options struct {
	Dir      string          // Where to keep the certificates. It is created if it is missing.
	Listener string          // The address of Envoy's HTTPS listener.
	Servers  func() []string // Returns the API addresses of the EDS servers.
	Fetch    func(ctx context.Context, server string, request sitekeys.Request) (sitekeys.Response, error)
	Logger   *slog.Logger
}

// Keeper holds the newest certificate of each host that any EDS server has sent. A server that lacks a certificate, or has
// an older one, changes nothing. Its methods are safe for concurrent use.
type Keeper struct {
	opts    Options
	changed latest.Signal

	mu           sync.Mutex
	certificates map[string]certificate // By host.
	isUnsaved    bool
	saveErr      error
	ownNames     []string
	servers      map[string]*serverState
	lastSuccess  time.Time // When a server last responded, or when the Keeper was opened.
}

type certificate struct {
	sitekeys.Certificate
	leaf *x509.Certificate
}

// serverState is what the polls of one EDS server have found.
type serverState struct {
	isPolling  bool
	err        error // The result of the last poll.
	cursor     sitekeys.Cursor
	hosts      sitekeys.Names // Nil until the server has responded.
	thumbprint string
}

// Open loads the certificates that were saved in opts.Dir. Call Run to keep them up to date.
func Open(opts Options) (*Keeper, error) {
	k := &Keeper{
		opts:         opts,
		changed:      latest.NewSignal(),
		certificates: make(map[string]certificate),
		servers:      make(map[string]*serverState),
		lastSuccess:  time.Now(),
	}
	// Envoy can serve without saving anything, and the next save tries again and reports its failure.
	if err := makePrivateDir(opts.Dir); err != nil && !isDiskFull(err) {
		return nil, fmt.Errorf("create a directory for the sites' keys: %w", err)
	}
	saved, err := load(opts.Dir)
	if err != nil {
		opts.Logger.Warn("cannot read the saved certificates, so they will be fetched again", "err", err)
	}
	k.adopt(k.parse(saved))
	k.isUnsaved = false
	return k, nil
}

// Changed returns a channel that receives a value after the result of Certificates has changed.
func (k *Keeper) Changed() <-chan struct{} { return k.changed }

// Certificates returns the certificates, sorted by host.
func (k *Keeper) Certificates() []sitekeys.Certificate {
	k.mu.Lock()
	defer k.mu.Unlock()
	var list []sitekeys.Certificate
	for _, host := range slices.Sorted(maps.Keys(k.certificates)) {
		list = append(list, k.certificates[host].Certificate)
	}
	return list
}

// SetOwnNames sets the host names and wildcards for which this Envoy needs no automatic certificate.
func (k *Keeper) SetOwnNames(names []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.ownNames = names
}

// Thumbprint returns the second half of the answer to a challenge for host. It is empty unless the EDS servers are
// responsible for that host's certificate.
func (k *Keeper) Thumbprint(host string) string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.thumbprint(host)
}

func (k *Keeper) thumbprint(host string) string {
	for _, state := range k.servers {
		if state.hosts[host] {
			return state.thumbprint
		}
	}
	return ""
}

// Problem says what keeps this Envoy from getting or saving certificates. It is empty if nothing does.
func (k *Keeper) Problem(now time.Time) string {
	k.mu.Lock()
	defer k.mu.Unlock()
	if now.Sub(k.lastSuccess) > failureGrace {
		// One reason is enough. That a server lacks the feature is the least informative.
		reason := "no EDS server runs with --auto-https"
		for _, server := range slices.Sorted(maps.Keys(k.servers)) {
			if err := k.servers[server].err; err != nil && !errors.Is(err, sitekeys.ErrNotEnabled) {
				reason = server + ": " + err.Error()
			}
		}
		return "cannot fetch certificates: " + reason
	}
	if k.saveErr != nil {
		return "cannot save the certificates, so a restart needs an EDS server: " + k.saveErr.Error()
	}
	return ""
}

// Run polls every server until ctx is done. A server that hangs does not delay the others.
func (k *Keeper) Run(ctx context.Context) {
	var polls sync.WaitGroup
	defer k.save()
	defer polls.Wait()
	ticker := time.NewTicker(sitekeys.PollInterval)
	defer ticker.Stop()
	finished := latest.NewSignal()
	startPolls := func() {
		for server, state := range k.claimIdleServers() {
			polls.Go(func() {
				k.poll(ctx, server, state)
				finished.Set()
			})
		}
	}
	startPolls()
	for {
		select {
		case <-ctx.Done():
			return
		case <-finished:
			k.save()
		case now := <-ticker.C:
			k.removeUnused(now)
			startPolls()
		}
	}
}

// claimIdleServers updates the set of servers, and marks and returns those that are not being polled.
func (k *Keeper) claimIdleServers() map[string]*serverState {
	servers := k.opts.Servers()
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.servers, func(server string, _ *serverState) bool { return !slices.Contains(servers, server) })
	idle := make(map[string]*serverState)
	for _, server := range servers {
		if k.servers[server] == nil {
			k.servers[server] = new(serverState)
		}
		if state := k.servers[server]; !state.isPolling {
			state.isPolling = true
			idle[server] = state
		}
	}
	return idle
}

func (k *Keeper) poll(ctx context.Context, server string, state *serverState) {
	var err error
	hasMore := true
	for page := 0; hasMore && err == nil && page < maxPages; page++ {
		hasMore, err = k.fetchPage(ctx, server, state)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	state.isPolling = false
	state.err = err
	if errors.Is(err, sitekeys.ErrNotEnabled) {
		state.hosts = nil
	}
}

func (k *Keeper) fetchPage(ctx context.Context, server string, state *serverState) (hasMore bool, err error) {
	k.mu.Lock()
	request := sitekeys.Request{After: state.cursor, Listener: k.opts.Listener, OwnNames: k.ownNames}
	k.mu.Unlock()
	response, err := k.opts.Fetch(ctx, server, request)
	if err != nil {
		return false, err
	}
	received := k.parse(response.Certificates)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.adopt(received)
	k.lastSuccess = time.Now()
	state.cursor = response.Cursor
	state.hosts = sitekeys.NewNames(response.Hosts)
	state.thumbprint = response.Thumbprint
	return response.HasMore, nil
}

// parse returns the certificates that Envoy can use. A single bad one would make it reject the whole listener.
func (k *Keeper) parse(list []sitekeys.Certificate) (usable []certificate) {
	for _, c := range list {
		chain, err := c.Parse()
		if !fleet.IsHostName(c.Host) || c.Host != strings.ToLower(c.Host) {
			err = errors.New("that is not a host name in lower case")
		}
		if err != nil {
			k.opts.Logger.Warn("ignoring a certificate that cannot be used", "host", c.Host, "err", err)
			continue
		}
		usable = append(usable, certificate{c, chain[0]})
	}
	return usable
}

// adopt keeps the certificates that are newer than the current ones. The caller must hold mu.
func (k *Keeper) adopt(list []certificate) {
	for _, c := range list {
		if c.Supersedes(k.certificates[c.Host].Certificate) {
			k.certificates[c.Host] = c
			k.isUnsaved = true
			k.changed.Set()
		}
	}
}

// removeUnused deletes the certificates that have expired and whose host has no route.
func (k *Keeper) removeUnused(now time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	knowsRoutes := slices.ContainsFunc(slices.Collect(maps.Values(k.servers)), func(s *serverState) bool {
		return s.hosts != nil
	})
	for host, c := range k.certificates {
		// A host has a thumbprint for as long as any server lists it.
		if knowsRoutes && now.After(c.leaf.NotAfter) && k.thumbprint(host) == "" {
			delete(k.certificates, host)
			k.isUnsaved = true
			k.changed.Set()
		}
	}
}

// save writes the certificates if they have changed. Only Run calls it.
func (k *Keeper) save() {
	k.mu.Lock()
	isUnsaved := k.isUnsaved
	k.isUnsaved = false
	k.mu.Unlock()
	if !isUnsaved {
		return
	}
	err := store(k.opts.Dir, k.Certificates())
	k.mu.Lock()
	defer k.mu.Unlock()
	k.saveErr = err
	k.isUnsaved = k.isUnsaved || err != nil
}
