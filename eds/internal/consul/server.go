// Package consul implements part of Consul's read API on top of the registry's Snapshots, for tools that read Consul's
// catalog. Such a tool is called a reader. Readers use blocking queries (long polling), which return when the list
// changes. Registration requests are passed to an Agent.
//
// An endpoint that was registered through Consul's API is listed as its application defined it. The tags of any other
// endpoint are formatted as key=value, or as the key if the value is empty, and also appear in ServiceMeta. Each IP
// address is its own node. Service names and tags are case-insensitive, as in Consul. If two services differ only in
// case, each is found by its exact name. A query blocks for 5 minutes unless it sets wait, and uses about 20 KB of
// memory, or up to 50 KB with TLS.
package consul

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/limit/connlimit"
	"github.com/rollcall-fleet/rollcall/internal/limit/fairsem"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// DefaultMaxBlocking is the default limit on concurrent blocking queries.
const DefaultMaxBlocking = 4096

// RefusedBlocking is the metric label value for queries that are rejected because too many are blocking.
const RefusedBlocking = "consul_blocking"

// maxConcurrentRenders limits how many unshared responses are built at once. One address may use a quarter of them.
const maxConcurrentRenders = 4

// Agent handles the requests of applications that register through Consul's agent API.
type Agent interface {
	http.Handler
	// Describe returns what an endpoint's application registered, or nil if it did not use Consul's API.
	Describe(ep *registry.Endpoint) *Definition
}

// Options configure a Server. All are required except MaxBlocking, Version and Peers.
type Options struct {
	Snapshot   func() *registry.Snapshot // Returns the latest Snapshot.
	Datacenter string
	Name       string          // The name of this EDS server.
	Address    string          // The address of the HTTP port.
	Peers      func() []string // Returns the addresses of the other EDS servers' HTTP ports.
	Version    string
	Agent      Agent
	Drains     *DrainTracker // Must use the same Snapshot function. If it is nil, the Server creates its own.
	// Limits concurrent blocking queries. One address may use half. Zero means DefaultMaxBlocking.
	MaxBlocking int
	OnAck       func()              // Called when the result of DrainProgress may have changed.
	Refused     func(reason string) // Called when a query is rejected because of a limit.
}

// Server handles Consul's HTTP paths. It is safe for concurrent use, except that Run and Update must each have one
// caller at a time.
type Server struct {
	http.Handler
	*DrainTracker
	opts          Options
	blockingSlots *connlimit.Limiter // Limits blocking queries.
	renderSlots   *fairsem.Semaphore // Limits the building of unshared responses.
	updated       latest.Signal
	closed        context.Context // Done once queries must no longer block.
	close         context.CancelFunc
}

// New returns a Server. Call Close to release its blocking queries.
func New(opts Options) *Server {
	maxBlocking := cmp.Or(opts.MaxBlocking, DefaultMaxBlocking)
	if opts.Drains == nil {
		opts.Drains = NewDrainTracker(opts.Snapshot)
	}
	opts.Drains.versions.describe = opts.Agent.Describe
	s := &Server{
		DrainTracker:  opts.Drains,
		opts:          opts,
		blockingSlots: connlimit.New(maxBlocking, maxBlocking/2),
		updated:       latest.NewSignal(),
	}
	s.renderSlots = fairsem.New(fairsem.Options{
		Total:      maxConcurrentRenders,
		MaxWaiters: maxReaders,
		MaxWait:    writeTimeout,
	})
	s.closed, s.close = context.WithCancel(context.Background())
	s.Handler = s.routes()
	return s
}

// Update signals that there is a new Snapshot. It never blocks.
func (s *Server) Update(*registry.Snapshot) { s.updated.Set() }

// Run wakes blocking queries as soon as their list changes, until ctx is done.
func (s *Server) Run(ctx context.Context) {
	defer s.Close()
	ackDeadline := time.NewTimer(0)
	defer ackDeadline.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.updated:
		case <-ackDeadline.C:
			s.opts.OnAck()
		}
		if remaining := s.versions.advanceAndGetAckWait(time.Now()); remaining > 0 {
			ackDeadline.Reset(remaining)
		}
	}
}

// Close makes all current and future blocking queries return immediately.
func (s *Server) Close() { s.close() }

// BlockingQueries returns the number of queries that are blocking now.
func (s *Server) BlockingQueries() int {
	if s == nil {
		return 0
	}
	return s.blockingSlots.InUse()
}
