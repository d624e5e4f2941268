package agentserver

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

const (
	leaveShort = 2 * time.Second // How long to wait before telling the agent which clients still have requests.
	leaveAgain = time.Second     // Delay before inconclusive load reports are queried again.
)

// agent is the state of one connected agent, including the table of its machine's endpoints.
type agent struct {
	*Machines
	ctx     context.Context
	end     context.CancelFunc
	from    netip.Addr
	by      string          // from as a string, shared by all of the agent's registrations.
	engine  json.RawMessage // The container engine's name, which tells apart several agents on one machine.
	session int64           // See agentproto.ParamSession.
	conn    Conn            // Nil in tests.
	lost    bool            // The agent has timed out.
	there   time.Time       // When the agent's machine last responded while the agent did not.
	work    sync.WaitGroup  // Goroutines that work on this agent's endpoints.
	answers
	own  *semaphore.Weighted // Limits this agent's retried health checks.
	asks atomic.Bool         // Some endpoints in undecided have not been looked up in a Snapshot yet.

	mu      sync.Mutex // Guards the fields below.
	waiting []newcomer // Endpoints waiting for their first health check.
	trying  int        // Number of goroutines running checkCandidates.
	at      map[netip.AddrPort]*endpoint
	// Endpoints that are not served yet, with the cause that the agent was last sent.
	undecided map[netip.AddrPort]string
}

// endpoint is the state of one address that the agent has reported.
type endpoint struct {
	instance string
	stop     context.CancelFunc // Cancels the running health check or drain. Nil if there is none.
	key      probe.Key          // Zero until the endpoint is registered.
	release  func()
}

func (m *Machines) newAgent(ctx context.Context, from netip.Addr, engine string, session int64, out io.Writer) *agent {
	conn, _ := ctx.Value(connKey{}).(Conn)
	ctx, end := context.WithCancel(ctx)
	name, _ := json.Marshal(engine) // Marshaling a string never fails.
	return &agent{
		Machines: m, conn: conn, ctx: ctx, end: end, from: from, by: from.String(), engine: name, session: session,
		answers: answers{out: agentproto.Writer{To: out}, next: make(map[netip.AddrPort]agentproto.Said)}, own: semaphore.NewWeighted(againAtOnce),
		at: make(map[netip.AddrPort]*endpoint), undecided: make(map[netip.AddrPort]string),
	}
}

// handleEntry processes one message from the agent. An error closes the connection.
func (a *agent) hear(e agentproto.Entry) error {
	if a.ctx.Err() != nil {
		return a.ctx.Err()
	}
	if later := a.Store.LatestSession(a.by, a.engine); later > a.session {
		a.say(agentproto.Said{Session: later})
		return regstore.ErrStaleSession
	}
	switch e.State {
	case agentproto.Runs:
		a.runs(e)
	case agentproto.Starts:
		a.starts(e)
	case agentproto.Ended:
		a.ended(e)
	case agentproto.Leaves:
		a.leaves(e)
	case agentproto.All:
		a.all()
	default: // Ignore states from newer versions.
	}
	return nil
}

// onRunning registers an endpoint or updates its registration. A new endpoint has to pass a health check first, because
// requests to an unreachable endpoint would fail.
func (a *agent) runs(e agentproto.Entry) {
	c, err := a.request(e)
	a.mu.Lock()
	defer a.mu.Unlock()
	var at *endpoint
	if err == nil {
		at, err = a.place(e)
	}
	if err != nil {
		a.say(agentproto.Said{Addr: e.Addr, Instance: e.Instance, Cause: err.Error()})
		return
	}
	if a.Store.IsActive(c.Member.Service, e.Addr) && a.put(at, c) == nil {
		return
	}
	a.await(at, c)
}

// onStarting handles an endpoint whose process is running but has not been checked by the agent yet. If it was
// registered before, the EDS servers check it themselves until the agent has done so.
func (a *agent) starts(e agentproto.Entry) {
	a.mu.Lock()
	defer a.mu.Unlock()
	at, err := a.place(e)
	if err != nil || at.release == nil { // onRunning reports the error later.
		return
	}
	at.release()
	a.Store.MarkAgentUnreachable(at.key, false)
	at.key, at.release = probe.Key{}, nil
	delete(a.undecided, e.Addr)
}

// endpointFor returns the state of the address and instance in e, creating it if necessary. The caller holds mu.
func (a *agent) place(e agentproto.Entry) (*endpoint, error) {
	at := a.at[e.Addr]
	switch {
	case at != nil && at.instance == e.Instance:
		return at, nil
	case at != nil: // Another process has taken over the address.
		a.forget(e.Addr)
	case len(a.at) >= a.Most:
		return nil, fmt.Errorf("its agent has %d endpoints already: see --max-agent-endpoints of the EDS servers", len(a.at))
	}
	at = &endpoint{instance: e.Instance}
	a.at[e.Addr] = at
	return at, nil
}

// startTask cancels the endpoint's running health check or drain, and returns the context for the next one.
func (e *endpoint) begin(ctx context.Context) context.Context {
	e.rest()
	ctx, e.stop = context.WithCancel(ctx)
	return ctx
}

// cancelTask cancels the endpoint's running health check or drain, if any.
func (e *endpoint) rest() {
	if e.stop != nil {
		e.stop()
		e.stop = nil
	}
}

// register stores an endpoint's registration. reportDecisions later tells the agent whether it is served. The caller
// holds mu.
func (a *agent) put(at *endpoint, c regstore.Request) error {
	id, _, err := a.Store.Put(c)
	if err != nil {
		return err
	}
	at.rest()
	addr := c.Member.Endpoint.Addr
	a.hold(at, probe.Key{ID: id, Addr: addr})
	a.undecided[addr] = ""
	a.asks.Store(true)
	return nil
}

// hold keeps a registration from becoming overdue while the agent is connected. The caller holds mu.
func (a *agent) hold(at *endpoint, key probe.Key) {
	if key == at.key {
		return
	}
	if at.release != nil {
		at.release()
	}
	at.key, at.release = key, a.Store.Hold(key)
}

// onExited removes an endpoint whose process has exited.
func (a *agent) ended(e agentproto.Entry) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if at := a.at[e.Addr]; at != nil && at.instance == e.Instance {
		a.forget(e.Addr)
	}
}

// removeEndpoint ends the registration at addr and forgets the endpoint. The caller holds mu.
func (a *agent) forget(addr netip.AddrPort) {
	at := a.at[addr]
	at.rest()
	if at.release != nil {
		a.Store.MarkLeft(at.key) // Completes the drain, if there was one.
		a.Store.MarkRefused(at.key)
		at.release()
	}
	delete(a.at, addr)
	delete(a.undecided, addr)
}

// onDraining deregisters an endpoint and reports the progress of the drain to the agent. The drain may have been
// started at another EDS server.
func (a *agent) leaves(e agentproto.Entry) {
	c, err := a.request(e)
	a.mu.Lock()
	defer a.mu.Unlock()
	var at *endpoint
	if err == nil {
		at, err = a.place(e)
	}
	if err != nil {
		a.say(agentproto.Said{Addr: e.Addr, Instance: e.Instance, Gone: true, Cause: err.Error()})
		return
	}
	delete(a.undecided, e.Addr)
	ctx := at.begin(a.ctx)
	id, known := a.Store.DeregisterInstance(c)
	if !known { // The endpoint was never served.
		a.say(agentproto.Said{Addr: e.Addr, Instance: e.Instance, Gone: true})
		return
	}
	key := probe.Key{ID: id, Addr: e.Addr}
	a.hold(at, key)
	a.work.Go(func() { a.part(ctx, key, e) })
}

// reportDrain sends the agent every change in the progress of a drain, until the load reports show that no client has a
// request in flight. If the reports are inconclusive, the agent watches the open connections instead.
func (a *agent) part(ctx context.Context, key probe.Key, e agentproto.Entry) {
	var last agentproto.Said
	for {
		one, cancel := context.WithTimeout(ctx, leaveShort)
		gone := a.Registered.WaitReportedDrained(one, key)
		cancel()
		if ctx.Err() != nil {
			return
		}
		said := agentproto.Said{Addr: e.Addr, Instance: e.Instance, Gone: gone.Drained, Behind: gone.Behind, Unsure: gone.Unsure}
		if !reflect.DeepEqual(said, last) {
			a.say(said)
			last = said
		}
		if !gone.Drained {
			continue // No delay is needed, because the call above has waited.
		}
		if len(gone.Unsure) == 0 {
			a.Store.MarkLeft(key)
			return
		}
		select {
		case <-time.After(leaveAgain):
		case <-ctx.Done():
			return
		}
	}
}

// onListComplete runs once the agent has sent all of its endpoints. It ends the registrations from earlier sessions
// that the agent no longer lists.
func (a *agent) all() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, r := range a.Store.AgentRegistrations(a.by, a.engine) {
		if !a.has(r) {
			a.Store.MarkRefused(probe.Key{ID: r.ID, Addr: r.Addr})
		}
	}
}

// isStillRunning reports whether the process that r registered is still running. A process that drained and came back
// has a new instance ID, which starts with its original one. The caller holds mu.
func (a *agent) has(r regstore.Registration) bool {
	at := a.at[r.Addr]
	return at != nil && (at.release != nil || strings.HasPrefix(r.Instance, at.instance))
}

// disconnect cleans up after the agent's connection has closed. This server checks the agent's endpoints at once, and
// all EDS servers start checking them unless the agent reconnects quickly.
func (a *agent) leave() {
	a.work.Wait()
	held := a.release()
	for _, key := range held {
		a.Check(key)
	}
	select {
	case <-time.After(backSoon):
	case <-a.open.Done(): // This server is shutting down, and clients and agents will move to other servers.
		return
	}
	for _, key := range held {
		a.Store.MarkAgentUnreachable(key, false)
	}
}
