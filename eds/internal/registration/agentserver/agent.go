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
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	drainProgressInterval = 2 * time.Second // How long to wait before telling the agent which clients still have requests.
	drainRetryDelay       = time.Second     // Delay before inconclusive load reports are queried again.
)

// agent is the state of one connected agent, including the table of its machine's endpoints. Each message from the
// agent gives the state of one endpoint, and handleEntry passes it to the matching method, such as onRunning. While the
// agent is connected, this server holds its registrations, which keeps their leases from expiring without renewals.
type agent struct {
	*Server
	ctx       context.Context
	cancel    context.CancelFunc
	machineIP netip.Addr
	registrar string          // machineIP as a string, shared by all of the agent's registrations.
	engine    json.RawMessage // The container engine's name, which tells apart several agents on one machine.
	// The number of this connection among the agent's sessions. Later sessions have higher numbers.
	session       int64
	conn          Conn           // Nil in tests.
	unreachable   bool           // The agent has timed out.
	machineSeenAt time.Time      // When the agent's machine last responded while the agent did not.
	work          sync.WaitGroup // Goroutines that work on this agent's endpoints.
	replyQueue
	report          atomic.Pointer[agentproto.MachineReport] // The agent's latest report. Nil if it has sent none.
	agentRetrySlots *semaphore.Weighted                      // Limits this agent's retried health checks.

	mu           sync.Mutex  // Guards the fields below.
	candidates   []candidate // Endpoints waiting for their first health check.
	checkWorkers int         // Number of goroutines running checkCandidates.
	endpoints    map[netip.AddrPort]*endpoint
	// Endpoints that are not served yet, with the cause that the agent was last sent.
	undecided map[netip.AddrPort]string
	// The registrations from the agent's time on loopback that are waiting for their replacement. See moved.go.
	onLoopback []regstore.Registration
}

// endpoint is the state of one address that the agent has reported.
type endpoint struct {
	// The agent's ID for the process at this address.
	instance string
	stop     context.CancelFunc // Cancels the running health check or drain. Nil if there is none.
	key      probe.Key          // Zero until the endpoint is registered.
	revision uint64             // The Store's revision that a Snapshot must include to have the decision about the endpoint.
	// Releases the hold on the registration. Nil while the endpoint is not registered.
	release func()
	// What the agent wants to register. Nil unless the endpoint is a candidate.
	wanted *fleet.Member
}

func (s *Server) newAgent(ctx context.Context, machineIP netip.Addr, engine string, session int64, out io.Writer) *agent {
	conn, _ := ctx.Value(connKey{}).(Conn)
	ctx, cancel := context.WithCancel(ctx)
	name, _ := json.Marshal(engine) // Marshaling a string never fails.
	return &agent{
		Server:          s,
		conn:            conn,
		ctx:             ctx,
		cancel:          cancel,
		machineIP:       machineIP,
		registrar:       machineIP.String(),
		engine:          name,
		session:         session,
		out:             agentproto.Writer{Out: out},
		pending:         make(map[netip.AddrPort]agentproto.Reply),
		agentRetrySlots: semaphore.NewWeighted(maxRetriesPerAgent),
		endpoints:       make(map[netip.AddrPort]*endpoint),
		undecided:       make(map[netip.AddrPort]string),
	}
}

// handleEntry processes one message from the agent. An error closes the connection.
func (a *agent) handleEntry(e agentproto.Entry) error {
	if a.ctx.Err() != nil {
		return a.ctx.Err()
	}
	if later := a.Store.LatestSession(a.registrar, a.engine); later > a.session {
		a.reply(agentproto.Reply{Session: later})
		return regstore.ErrStaleSession
	}
	switch e.State {
	case agentproto.Running:
		a.onRunning(e)
	case agentproto.Starting:
		a.onStarting(e)
	case agentproto.Exited:
		a.onExited(e)
	case agentproto.Draining:
		a.onDraining(e)
	case agentproto.SnapshotEnd:
		a.onListComplete()
	case agentproto.Stopped:
		a.onStopped(e)
	case agentproto.Report:
		a.onReport(e.Machine)
	default: // Ignore states from newer versions.
	}
	return nil
}

// isSuperseded reports whether the agent has started a later session, here or at another server. This session then no
// longer learns of exits, so the server must not register or renew anything on its behalf.
func (a *agent) isSuperseded() bool { return a.Store.LatestSession(a.registrar, a.engine) > a.session }

// onRunning registers an endpoint or updates its registration. A new endpoint has to pass a health check first, because
// requests to an unreachable endpoint would fail.
func (a *agent) onRunning(e agentproto.Entry) {
	req, err := a.toRequest(e)
	a.mu.Lock()
	defer a.mu.Unlock()
	var ep *endpoint
	if err == nil {
		ep, err = a.endpointFor(e)
	}
	if err != nil {
		a.reply(agentproto.Reply{Addr: e.Addr, Instance: e.Instance, Cause: err.Error(), Rejected: true})
		return
	}
	if a.Store.IsActive(req.Member.Service, e.Addr) && a.register(ep, req) == nil {
		return
	}
	a.enqueueCandidate(ep, req)
}

// onStarting handles an endpoint whose process is running but has not been checked by the agent yet. If it was
// registered before, the EDS servers check it themselves until the agent has done so.
func (a *agent) onStarting(e agentproto.Entry) {
	a.mu.Lock()
	defer a.mu.Unlock()
	ep, err := a.endpointFor(e)
	if err != nil || ep.release == nil { // onRunning reports the error later.
		return
	}
	ep.release()
	a.observe(ep.key, regstore.AgentAbsent)
	ep.key = probe.Key{}
	ep.release = nil
	delete(a.undecided, e.Addr)
}

// endpointFor returns the state of the address and instance in e, creating it if necessary. The caller holds mu.
func (a *agent) endpointFor(e agentproto.Entry) (*endpoint, error) {
	ep := a.endpoints[e.Addr]
	switch {
	case ep != nil && ep.instance == e.Instance:
		return ep, nil
	case ep != nil: // Another process has taken over the address.
		a.removeEndpoint(e.Addr)
	case len(a.endpoints) >= a.MaxEndpoints:
		return nil, fmt.Errorf("its agent has %d endpoints already: see --max-agent-endpoints of the EDS servers",
			len(a.endpoints))
	}
	ep = &endpoint{instance: e.Instance}
	a.endpoints[e.Addr] = ep
	return ep, nil
}

// startTask cancels the endpoint's running health check or drain, and returns the context for the next one.
func (e *endpoint) startTask(ctx context.Context) context.Context {
	e.cancelTask()
	ctx, e.stop = context.WithCancel(ctx)
	return ctx
}

// cancelTask cancels the endpoint's running health check or drain, if any.
func (e *endpoint) cancelTask() {
	if e.stop != nil {
		e.stop()
		e.stop = nil
		e.wanted = nil
	}
}

// register stores an endpoint's registration. reportDecision tells the agent whether it is served. The caller holds mu.
func (a *agent) register(ep *endpoint, req regstore.Request) error {
	result, err := a.RegistrationService.Put(req)
	if err != nil {
		return err
	}
	ep.cancelTask()
	a.hold(ep, result.Key)
	a.undecided[result.Key.Addr] = ""
	ep.revision = a.Store.RevisionAt(result.Key.Addr)
	a.reportDecision(result.Key.Addr) // An unchanged registration produces no new Snapshot.
	return nil
}

// hold keeps a registration from becoming overdue while the agent is connected. The caller holds mu.
func (a *agent) hold(ep *endpoint, key probe.Key) {
	if key == ep.key {
		return
	}
	if ep.release != nil {
		ep.release()
	}
	ep.key = key
	ep.release = a.Store.Hold(key)
}

// onExited removes an endpoint whose process has exited.
func (a *agent) onExited(e agentproto.Entry) {
	a.mu.Lock()
	defer a.mu.Unlock()
	ep := a.endpoints[e.Addr]
	if ep == nil || ep.instance != e.Instance {
		return
	}
	if ep.release == nil { // This session has not registered the process, but an earlier one may have.
		for _, r := range a.Store.AgentRegistrations(a.registrar, a.engine) {
			if r.Addr == e.Addr && a.isStillRunning(r) {
				a.observe(probe.Key{ID: r.ID, Addr: r.Addr}, regstore.ProcessExited)
			}
		}
	}
	a.removeEndpoint(e.Addr)
}

// onStopped records that a process has exited because it was told to. The registration may already have ended as a
// crash, because the exit is noticed before the container engine says why it happened.
func (a *agent) onStopped(e agentproto.Entry) {
	a.mu.Lock()
	defer a.mu.Unlock()
	id, known := a.Store.DeregisterInstance(regstore.Request{
		Member:   fleet.Member{Service: e.Service, Endpoint: fleet.Endpoint{Addr: e.Addr}},
		By:       fleet.Registered{By: a.registrar},
		Instance: e.Instance,
		ViaAgent: true,
		Session:  a.session,
	})
	if known {
		a.observe(probe.Key{ID: id, Addr: e.Addr}, regstore.Drained)
	}
	if ep := a.endpoints[e.Addr]; ep != nil && ep.instance == e.Instance {
		a.removeEndpoint(e.Addr)
	}
}

// removeEndpoint ends the registration at addr and forgets the endpoint. The caller holds mu.
func (a *agent) removeEndpoint(addr netip.AddrPort) {
	ep := a.endpoints[addr]
	ep.cancelTask()
	if ep.release != nil {
		// The first observation completes a drain, and the second ends a registration that is still active.
		a.observe(ep.key, regstore.Drained)
		a.observe(ep.key, regstore.ProcessExited)
		ep.release()
	}
	delete(a.endpoints, addr)
	delete(a.undecided, addr)
}

// onDraining deregisters an endpoint and reports the progress of the drain to the agent. The drain may have been
// started at another EDS server.
func (a *agent) onDraining(e agentproto.Entry) {
	req, err := a.toRequest(e)
	a.mu.Lock()
	defer a.mu.Unlock()
	var ep *endpoint
	if err == nil {
		ep, err = a.endpointFor(e)
	}
	if err != nil {
		a.reply(agentproto.Reply{
			Addr:     e.Addr,
			Instance: e.Instance,
			Drained:  true,
			Cause:    err.Error(),
		})
		return
	}
	delete(a.undecided, e.Addr)
	ctx := ep.startTask(a.ctx)
	id, known := a.Store.DeregisterInstance(req)
	if !known {
		warning := a.unknownInstanceWarning(req.Member.Service, e.Addr)
		a.reply(agentproto.Reply{Addr: e.Addr, Instance: e.Instance, Drained: true, Warning: warning})
		return
	}
	key := probe.Key{ID: id, Addr: e.Addr}
	a.hold(ep, key)
	a.work.Go(func() { a.reportDrain(ctx, key, e) })
}

// unknownInstanceWarning says why clients may use the address of an instance that has no registration to drain. It returns
// "" if the instance was simply never served.
func (a *agent) unknownInstanceWarning(service string, addr netip.AddrPort) string {
	snap := a.current.Load()
	switch {
	case a.Store.IsActive(service, addr):
		return fmt.Sprintf("another registration keeps %s in service, so clients may still send requests to it", addr)
	case snap == nil || !snap.Knowledge.MayDenyExistence() || a.Barrier.AwaitsUnknownClients():
		return fmt.Sprintf("the EDS server has just started and does not know %s, so clients may still send requests to it", addr)
	case !a.LocalAcks(service).StatusAt(addr).Acked():
		// A server without data or seeds settles at once, while its clients keep the endpoints that they connected with.
		return fmt.Sprintf("the EDS server does not know %s, but some clients have not confirmed that they no longer use it", addr)
	default:
		return ""
	}
}

// reportDrain sends the agent every change in the progress of a drain, until the load reports show that no client has a
// request in flight. If the reports are inconclusive, the agent watches the open connections instead.
func (a *agent) reportDrain(ctx context.Context, key probe.Key, e agentproto.Entry) {
	var last agentproto.Reply
	for {
		drain := a.Tracker.WaitReportedDrained(ctx, key, drainProgressInterval)
		if ctx.Err() != nil {
			return
		}
		msg := agentproto.Reply{
			Addr:               e.Addr,
			Instance:           e.Instance,
			Drained:            drain.Drained,
			WaitingFor:         drain.Behind,
			UnconfirmedClients: drain.UnconfirmedClients,
			Warning:            drain.Warning,
		}
		if !reflect.DeepEqual(msg, last) {
			a.reply(msg)
			last = msg
		}
		if !drain.Drained {
			continue // No delay is needed, because the call above has waited.
		}
		if len(drain.UnconfirmedClients) == 0 {
			a.observe(key, regstore.Drained)
			return
		}
		if backoff.Sleep(ctx, drainRetryDelay) != nil {
			return
		}
	}
}

// onListComplete runs once the agent has sent all of its endpoints. It ends the registrations from earlier sessions
// that the agent no longer lists.
func (a *agent) onListComplete() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, r := range a.Store.AgentRegistrations(a.registrar, a.engine) {
		if !a.isStillRunning(r) {
			a.observe(probe.Key{ID: r.ID, Addr: r.Addr}, regstore.ProcessExited)
		}
	}
	a.Store.ConfirmAgent(a.registrar, a.engine)
	a.onLoopback = a.Store.LoopbackRegistrations(a.machineIP, a.engine)
	a.endLoopbackRegistrations()
}

// isStillRunning reports whether the process that r registered is still running. The caller holds mu.
//
// That is so if this session has registered the address, or lists the same instance. After a cancelled drain an agent
// adds a suffix to the instance, as in "ID+1". An agent that has restarted since then lists plain "ID", so only the
// prefix is compared.
func (a *agent) isStillRunning(r regstore.Registration) bool {
	ep := a.endpoints[r.Addr]
	return ep != nil && (ep.release != nil || strings.HasPrefix(r.Instance, ep.instance))
}

// disconnect cleans up after the agent's connection has closed. This server checks the agent's endpoints at once, and
// all EDS servers start checking them unless the agent reconnects quickly.
func (a *agent) disconnect() {
	a.work.Wait()
	held := a.releaseAll()
	for _, key := range held {
		a.CheckNow(key)
	}
	if backoff.Sleep(a.lifetime, reconnectGracePeriod) != nil {
		return // This server is shutting down, and clients and agents will move to other servers.
	}
	for _, key := range held {
		a.observe(key, regstore.AgentAbsent) // A closed connection does not mean that the machine has vanished.
	}
}
