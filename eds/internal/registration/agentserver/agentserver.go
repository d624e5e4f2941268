// Package agentserver hears the agents of machines, which speak for all that runs there. What an agent says of an endpoint becomes a
// registration, as a request of its program would: all EDS servers keep it, and it is served for as long as it answers, also
// without its agent.
package agentserver

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/semaphore"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/lifecycle"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/stream"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// DefaultMost is how many endpoints one agent may bring unless Options say otherwise.
const DefaultMost = 1000

const (
	writeWait = 5 * time.Second        // for an agent to read a line
	maxEngine = 200                    // bytes of its name
	backSoon  = 300 * time.Millisecond // an agent that has lost its connection, or was started again
)

// Store has the registrations.
type Store interface {
	Put(c regstore.Request) (uuid.UUID, regstore.LeaseTerms, error)
	DeregisterInstance(c regstore.Request) (id uuid.UUID, known bool)
	MarkLeft(endpoint probe.Key)
	MarkRefused(endpoint probe.Key)
	Refusals() <-chan struct{}
	DrainRefusals() []probe.Key
	RefusedRequest(endpoint probe.Key) (c regstore.Request, refused bool)
	MarkAgentUnreachable(endpoint probe.Key, vanished bool)
	Renew(endpoint probe.Key) (terms regstore.LeaseTerms, stands bool)
	ExpelUnreachableAgents()
	Hold(endpoint probe.Key) (release func())
	IsActive(service string, addr netip.AddrPort) bool
	ChangedAt(endpoint probe.Key) (changed time.Time, known bool)
	AgentRegistrations(by string, engine json.RawMessage) []regstore.Registration
	LatestSession(by string, engine json.RawMessage) (latest int64)
}

// Options are the parts of Machines.
type Options struct {
	Store      Store
	Registered *lifecycle.Tracker
	Try        func(ctx context.Context, m fleet.Member) error                         // makes one health check
	Check      func(endpoint probe.Key)                                                // has the endpoint looked at now
	There      func(ctx context.Context, agent uuid.UUID, ports []netip.AddrPort) bool // whether anything of the machine of an agent is heard
	Slept      func(since time.Time) bool                                              // whether this process was paused
	KeyRemoved <-chan struct{}                                                         // receives after a gossip key was removed
	Allow      []netip.Prefix                                                          // where endpoints may be that another machine registers
	Most       int                                                                     // endpoints of one agent
	Logger     *slog.Logger
}

// Machines answers the requests that agents keep open.
type Machines struct {
	Options
	open  context.Context // ends with Close
	close context.CancelFunc

	latest latest.Value[*registry.Snapshot]
	turns  *semaphore.Weighted // of first health checks
	again  *semaphore.Weighted // of those after a failure

	mu    sync.Mutex // guards heard, and the fields lost and there of agents
	heard map[*agent]bool
}

// New returns Machines without an agent.
func New(opts Options) *Machines {
	open, end := context.WithCancel(context.Background())
	return &Machines{Options: opts, open: open, close: end, turns: semaphore.NewWeighted(tryAll), again: semaphore.NewWeighted(againAll), latest: latest.New[*registry.Snapshot](), heard: make(map[*agent]bool)}
}

// Update hands over a Snapshot. It never blocks; only the loop may call it.
func (m *Machines) Update(snap *registry.Snapshot) { m.latest.Put(snap) }

// Agents is how many are heard here.
func (m *Machines) Agents() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.heard)
}

// follow notes an agent that is heard, until release is called. What it has said in an earlier session is not heard any more.
func (m *Machines) follow(a *agent) (release func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for other := range m.heard {
		if other.session < a.session && other.from == a.from && bytes.Equal(other.engine, a.engine) {
			other.end()
		}
	}
	m.heard[a] = true
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.heard, a)
	}
}

// Close ends the requests: agents find another EDS server.
func (m *Machines) Close() { m.close() }

// ServeHTTP implements http.Handler: it follows a table until the agent has gone.
func (m *Machines) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	from, err := sender.Address(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	engine := r.URL.Query().Get(agentproto.ParamEngine)
	if len(engine) > maxEngine {
		http.Error(w, fmt.Sprintf("%s is longer than %d bytes", agentproto.ParamEngine, maxEngine), http.StatusBadRequest)
		return
	}
	session, err := strconv.ParseInt(r.URL.Query().Get(agentproto.ParamSession), 10, 64)
	if err != nil {
		http.Error(w, fmt.Sprintf("%s: %v", agentproto.ParamSession, err), http.StatusBadRequest)
		return
	}
	a := m.newAgent(r.Context(), from, engine, session, stream.New(w, r, writeWait))
	defer a.end()
	if http.NewResponseController(w).Flush() != nil { // the agent waits for the answer to begin
		return
	}
	release := m.follow(a)
	m.Logger.Info("agent of a machine is heard", "address", from)
	defer context.AfterFunc(m.open, a.end)()
	closed := make(chan struct{})
	context.AfterFunc(a.ctx, func() { // a read does not end by itself
		defer close(closed)
		_ = r.Body.Close()
	})
	defer func() { a.end(); <-closed }()
	err = agentproto.Read(r.Body, a.hear)
	release()
	a.end()
	a.leave()
	m.Logger.Info("agent of a machine is not heard any more: what it has registered is looked at from here", "address", from, "endpoints", len(a.at), "reason", err)
}

// nameOf is the name of a registration: no program of the machine has such a one.
func nameOf(machine netip.Addr, addr netip.AddrPort) string {
	return "agent " + machine.String() + " " + addr.String()
}

// request is what an agent says of an endpoint, as a registration.
func (a *agent) request(e agentproto.Entry) (c regstore.Request, err error) {
	m, err := fleet.Decode(e.Meta)
	switch {
	case err != nil:
		return c, err
	case m.Role != fleet.RoleUpstream || m.Endpoint.Addr != e.Addr || e.Instance == "":
		return c, fmt.Errorf("what is said of %s is about something else", e.Addr)
	}
	if err := sender.CheckAddress(a.from, e.Addr, a.Allow); err != nil {
		return c, err
	}
	return regstore.Request{
		Member: m, By: fleet.Registered{By: a.by}, Instance: e.Instance, ViaAgent: true, Session: a.session,
		Lease: regstore.Lease{Names: []string{nameOf(a.from, e.Addr)}, Note: a.engine},
	}, nil
}
