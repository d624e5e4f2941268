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
	leaveShort = 2 * time.Second // after which the agent hears who still has requests
	leaveAgain = time.Second     // before clients are asked again whose reports did not say enough
)

// agent is the table of one machine.
type agent struct {
	*Machines
	ctx     context.Context
	end     context.CancelFunc
	from    netip.Addr
	by      string          // that as text, which all its registrations share
	engine  json.RawMessage // its name, by which an agent knows what it has registered
	session int64           // see agentproto.ParamSession
	conn    Conn            // nil in tests
	lost    bool            // it has fallen silent
	there   time.Time       // when its machine was heard last, while it was silent
	work    sync.WaitGroup  // for single endpoints
	answers
	own  *semaphore.Weighted // of health checks after a failure
	asks atomic.Bool         // there are undecided ones about which no Snapshot was asked

	mu        sync.Mutex // guards the fields below
	waiting   []newcomer // to be tried first
	trying    int        // goroutines that try them
	at        map[netip.AddrPort]*endpoint
	undecided map[netip.AddrPort]string // endpoints that are not served yet, and why the agent was told
}

// endpoint is what is known of one address of the machine.
type endpoint struct {
	instance string
	stop     context.CancelFunc // ends what goes on for it; nil: nothing
	key      probe.Key          // zero until it is registered
	release  func()
}

func (m *Machines) newAgent(ctx context.Context, from netip.Addr, engine string, session int64, out io.Writer) *agent {
	conn, _ := ctx.Value(connKey{}).(Conn)
	ctx, end := context.WithCancel(ctx)
	name, _ := json.Marshal(engine) // never fails
	return &agent{
		Machines: m, conn: conn, ctx: ctx, end: end, from: from, by: from.String(), engine: name, session: session,
		answers: answers{out: agentproto.Writer{To: out}, next: make(map[netip.AddrPort]agentproto.Said)}, own: semaphore.NewWeighted(againAtOnce),
		at: make(map[netip.AddrPort]*endpoint), undecided: make(map[netip.AddrPort]string),
	}
}

// hear takes a line of the agent. The error ends the table.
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
	default: // of a later version
	}
	return nil
}

// runs registers an endpoint, or changes what is known of it. One that is new is tried first: what this server does not reach
// would cost requests.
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

// starts notes that an endpoint has a program, which its agent has not checked yet. Another agent may have registered it before: EDS
// servers look at it until this one has.
func (a *agent) starts(e agentproto.Entry) {
	a.mu.Lock()
	defer a.mu.Unlock()
	at, err := a.place(e)
	if err != nil || at.release == nil { // what is wrong is said once it runs
		return
	}
	at.release()
	a.Store.MarkAgentUnreachable(at.key, false)
	at.key, at.release = probe.Key{}, nil
	delete(a.undecided, e.Addr)
}

// place returns what is known of an address for the program that has it now. The caller holds mu.
func (a *agent) place(e agentproto.Entry) (*endpoint, error) {
	at := a.at[e.Addr]
	switch {
	case at != nil && at.instance == e.Instance:
		return at, nil
	case at != nil: // another program has the address
		a.forget(e.Addr)
	case len(a.at) >= a.Most:
		return nil, fmt.Errorf("its agent has %d endpoints already: see --max-agent-endpoints of the EDS servers", len(a.at))
	}
	at = &endpoint{instance: e.Instance}
	a.at[e.Addr] = at
	return at, nil
}

// begin ends what goes on for an endpoint, and returns the context of what follows.
func (e *endpoint) begin(ctx context.Context) context.Context {
	e.rest()
	ctx, e.stop = context.WithCancel(ctx)
	return ctx
}

// rest ends what goes on for an endpoint.
func (e *endpoint) rest() {
	if e.stop != nil {
		e.stop()
		e.stop = nil
	}
}

// put registers an endpoint. The agent hears what becomes of it. The caller holds mu.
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

// hold notes that the agent speaks for a registration. The caller holds mu.
func (a *agent) hold(at *endpoint, key probe.Key) {
	if key == at.key {
		return
	}
	if at.release != nil {
		at.release()
	}
	at.key, at.release = key, a.Store.Hold(key)
}

// ended takes an endpoint out whose process has ended.
func (a *agent) ended(e agentproto.Entry) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if at := a.at[e.Addr]; at != nil && at.instance == e.Instance {
		a.forget(e.Addr)
	}
}

// forget ends what was registered at an address. The caller holds mu.
func (a *agent) forget(addr netip.AddrPort) {
	at := a.at[addr]
	at.rest()
	if at.release != nil {
		a.Store.MarkLeft(at.key) // if it was to leave
		a.Store.MarkRefused(at.key)
		at.release()
	}
	delete(a.at, addr)
	delete(a.undecided, addr)
}

// leaves takes an endpoint from clients, and answers how far they are. Another server may have heard of it before.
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
	if !known { // it was never served
		a.say(agentproto.Said{Addr: e.Addr, Instance: e.Instance, Gone: true})
		return
	}
	key := probe.Key{ID: id, Addr: e.Addr}
	a.hold(at, key)
	a.work.Go(func() { a.part(ctx, key, e) })
}

// part answers how far clients are with an endpoint that leaves, whenever that is news, until their reports say that none has a
// request there. Where these do not say enough, the agent looks at connections.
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
			continue // it has waited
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

// all ends what an agent of the same engine has registered before and does not have any more.
func (a *agent) all() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, r := range a.Store.AgentRegistrations(a.by, a.engine) {
		if !a.has(r) {
			a.Store.MarkRefused(probe.Key{ID: r.ID, Addr: r.Addr})
		}
	}
}

// has reports whether the program runs that was registered. One that has left and is back has another instance, which begins with
// that of its start. The caller holds mu.
func (a *agent) has(r regstore.Registration) bool {
	at := a.at[r.Addr]
	return at != nil && (at.release != nil || strings.HasPrefix(r.Instance, at.instance))
}

// leave ends the table. Its endpoints are looked at at once, and by all EDS servers if the agent is not back soon.
func (a *agent) leave() {
	a.work.Wait()
	held := a.release()
	for _, key := range held {
		a.Check(key)
	}
	select {
	case <-time.After(backSoon):
	case <-a.open.Done(): // clients have other servers, and agents too
		return
	}
	for _, key := range held {
		a.Store.MarkAgentUnreachable(key, false)
	}
}
