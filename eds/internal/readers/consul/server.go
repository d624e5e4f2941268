// Package consul answers readers of Consul's catalog: a part of its read API, over published
// Snapshots. A reader holds a query until the list that it asks for changes. Programs register at its agent.
//
// Tags are key=value, or a word if they have no value, and are in ServiceMeta, too. Each address is a node of its own. Names of
// services and tags count whatever their case, as in Consul; of two services that differ in case alone, each is found by its
// exact name. A query waits for 5 minutes unless it has wait, and costs some 20 KB of memory, with TLS up to 50.
package consul

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/limit/connlimit"
	"github.com/rollcall-fleet/rollcall/internal/limit/fairsem"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// DefaultMaxBlocking is how many queries may be held unless Options say otherwise.
const DefaultMaxBlocking = 4096

// RefusedBlocking is the reason under which queries that would be held are refused: a value of a
// metric's label.
const RefusedBlocking = "consul_blocking"

// madeAtOnce is how many answers are made at a time that are for one reader each, a quarter of them for one
// address.
const madeAtOnce = 4

// Agent answers programs that register at Consul's agent.
type Agent interface {
	http.Handler
	ServiceID(endpoint probe.Key) string // that its program has given it; ""
}

// Options are the parts of a Server; all are required but MaxBlocking and Version.
type Options struct {
	Snapshot    func() *registry.Snapshot // the latest
	Datacenter  string
	Name        string // of this server
	Address     string // of the HTTP port
	Version     string
	Agent       Agent
	MaxBlocking int                 // queries held at a time, half of them for one address; 0: DefaultMaxBlocking
	Moved       func()              // called when Heard may answer differently
	Refused     func(reason string) // called when a query is not held, since there are too many
}

// Server is the handler of Consul's paths. Its methods may be called from any goroutine, but for
// Run and Update, which have one caller at a time.
type Server struct {
	http.Handler
	opts    Options
	lists   lists
	places  *connlimit.Limiter // of queries that are held
	readers *readers
	turns   *fairsem.Semaphore // of answers that are made for one reader
	updated latest.Signal
	closed  context.Context // done once no query is to be held
	close   context.CancelFunc
}

// New returns a Server. Close ends its held queries.
func New(opts Options) *Server {
	most := cmp.Or(opts.MaxBlocking, DefaultMaxBlocking)
	s := &Server{opts: opts, lists: newLists(opts.Snapshot), places: connlimit.New(most, most/2), readers: newReaders(), updated: latest.NewSignal()}
	s.turns = fairsem.New(fairsem.Options{Total: madeAtOnce, MaxWaiters: maxReaders, MaxWait: writeTime})
	s.closed, s.close = context.WithCancel(context.Background())
	s.Handler = s.routes()
	return s
}

// Update announces a new Snapshot, and never blocks.
func (s *Server) Update(*registry.Snapshot) { s.updated.Set() }

// Run answers the queries that are held as soon as their list changes, until ctx ends.
func (s *Server) Run(ctx context.Context) {
	defer s.Close()
	forgotten := time.NewTimer(0)
	defer forgotten.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.updated:
		case <-forgotten.C:
			s.opts.Moved()
		}
		if rest := s.lists.update(time.Now()); rest > 0 {
			forgotten.Reset(rest)
		}
	}
}

// Close has every held query answered at once, now and later.
func (s *Server) Close() { s.close() }

// Held returns how many queries are held now.
func (s *Server) Held() int {
	if s == nil {
		return 0
	}
	return s.places.InUse()
}
