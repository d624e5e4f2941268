package consulapi

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/stream"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/agentproto/regapi"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

const (
	// agentReplyTimeout is how long an agent may take to read a request, and to reply once the check has timed out.
	agentReplyTimeout = 5 * time.Second
	// A longer gap between two heartbeats means that the agent may have failed to deliver TTL updates meanwhile.
	maxHeartbeatGap = 3 * healthcheck.HeartbeatInterval
)

type relayedKey struct{}

// MarkRelayed returns a copy of r that is marked as forwarded by an agent, which accepts requests only on loopback.
func MarkRelayed(r *http.Request) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), relayedKey{}, true))
}

func isRelayed(r *http.Request) bool { return r.Context().Value(relayedKey{}) != nil }

// markLoopbackChecks marks the checks that are run on the loopback interface of the endpoint's machine. Only a sender
// that used that interface itself can ask for this. The service's own port has to be reachable from other machines, so
// it is always checked from outside.
func markLoopbackChecks(r *http.Request, machine netip.Addr, addr netip.AddrPort, checks []check) {
	from, _ := sender.Address(r) // The caller has already derived machine from this address.
	usedLoopback := from.IsLoopback() || isRelayed(r)
	if addr.Addr() != machine || !usedLoopback || regapi.IsProxied(r) {
		return
	}
	for _, c := range checks {
		if c.Run != nil {
			c.Run.OnLoopback = healthcheck.IsLoopback(c.Run.Spec.Host) && c.Run.Spec.Port != addr.Port()
		}
	}
}

// unmarkLoopbackChecks makes all checks connect to the endpoint's address. A service can keep its checks when it moves
// to another machine, and the sender must not gain access to that machine's loopback interface.
func (r *record) unmarkLoopbackChecks() {
	for _, c := range r.Checks {
		if c.Run != nil {
			c.Run.OnLoopback = false
		}
	}
}

// reachesLoopback reports whether this server can have a check run on a machine's loopback interface.
func (a *Agent) reachesLoopback(machine netip.Addr) bool {
	return machine == a.opts.LocalAddr || a.streams.find(machine) != nil
}

// checkOnLoopback runs a check on a machine's loopback interface. It skips the check unless that is this server's
// machine, or the machine's agent is connected to this server.
func (a *Agent) checkOnLoopback(
	ctx context.Context,
	runner healthcheck.Runner,
	machine netip.Addr,
	spec healthcheck.Spec,
) healthcheck.Result {
	if machine == a.opts.LocalAddr {
		return runner.Run(ctx, spec, spec.Host)
	}
	if s := a.streams.find(machine); s != nil {
		return s.check(ctx, spec)
	}
	return healthcheck.Result{Outcome: healthcheck.Skipped}
}

// checkStreams holds the streams of the connected agents by machine. A machine has several if it runs an agent for each
// of its container engines.
type checkStreams struct {
	mu        sync.Mutex
	byMachine map[netip.Addr][]*checkStream
}

func (all *checkStreams) add(machine netip.Addr, s *checkStream) (remove func()) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.byMachine[machine] = append(all.byMachine[machine], s)
	return func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		all.byMachine[machine] = slices.DeleteFunc(all.byMachine[machine], func(o *checkStream) bool { return o == s })
		if len(all.byMachine[machine]) == 0 {
			delete(all.byMachine, machine)
		}
	}
}

// find returns the newest stream of a machine, or nil.
func (all *checkStreams) find(machine netip.Addr) *checkStream {
	all.mu.Lock()
	defer all.mu.Unlock()
	if streams := all.byMachine[machine]; len(streams) > 0 {
		return streams[len(streams)-1]
	}
	return nil
}

// checkStream is the request over which one agent runs checks. See healthcheck.LoopbackPath.
type checkStream struct {
	requests chan healthcheck.LoopbackRequest
	closed   <-chan struct{}

	mu      sync.Mutex
	lastID  uint64
	waiting map[uint64]chan healthcheck.Result // Each channel has a buffer of one.
}

// check has the agent run a check. Without a reply, the check counts as skipped.
func (s *checkStream) check(ctx context.Context, spec healthcheck.Spec) healthcheck.Result {
	ctx, cancel := context.WithTimeout(ctx, spec.Timeout+agentReplyTimeout)
	defer cancel()
	reply := make(chan healthcheck.Result, 1)
	s.mu.Lock()
	s.lastID++
	request := healthcheck.LoopbackRequest{ID: s.lastID, Spec: spec}
	s.waiting[request.ID] = reply
	s.mu.Unlock()
	defer s.takeWaiter(request.ID)
	// Once the request is sent, the nil channel disables that case, and the loop only waits for the reply.
	for requests := s.requests; ; requests = nil {
		select {
		case requests <- request:
			continue
		case result := <-reply:
			return result
		case <-s.closed:
		case <-ctx.Done():
		}
		return healthcheck.Result{Outcome: healthcheck.Skipped}
	}
}

// takeWaiter removes and returns the channel that awaits a reply, or nil if there is none.
func (s *checkStream) takeWaiter(id uint64) chan healthcheck.Result {
	s.mu.Lock()
	defer s.mu.Unlock()
	reply := s.waiting[id]
	delete(s.waiting, id)
	return reply
}

// ServeLoopbackChecks handles an agent's request to healthcheck.LoopbackPath until the agent disconnects. The stream
// carries the secrets in check definitions, so it must only be served in an agent's tunnel.
func (a *Agent) ServeLoopbackChecks(w http.ResponseWriter, r *http.Request) {
	machine, err := a.callerAddr(r)
	if err != nil {
		writeError(w, err)
		return
	}
	if http.NewResponseController(w).Flush() != nil { // The agent waits for the response headers.
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	s := &checkStream{
		requests: make(chan healthcheck.LoopbackRequest),
		closed:   ctx.Done(),
		waiting:  make(map[uint64]chan healthcheck.Result),
	}
	defer a.streams.add(machine, s)()
	var reading sync.WaitGroup
	defer reading.Wait()
	defer r.Body.Close() // This interrupts a blocked read.
	reading.Go(func() {
		defer cancel()
		a.readReplies(r, machine, s)
	})
	out := agentproto.Writer{Out: stream.New(w, r, agentReplyTimeout)}
	for {
		select {
		case request := <-s.requests:
			if out.Write(request) != nil {
				return
			}
		case <-ctx.Done():
			return
		case <-a.opts.Tracker.Closed():
			return
		}
	}
}

// readReplies delivers an agent's results and heartbeats until its stream ends.
func (a *Agent) readReplies(r *http.Request, machine netip.Addr, s *checkStream) {
	var lastHeard time.Time
	// The agent server logs why an agent has disconnected.
	_ = agentproto.Read(r.Body, func(reply healthcheck.LoopbackReply) error {
		if waiter := s.takeWaiter(reply.ID); waiter != nil {
			waiter <- reply.Result
		}
		now := time.Now()
		if now.Sub(lastHeard) > maxHeartbeatGap {
			a.ttls.restart(machine, now)
		}
		lastHeard = now
		a.expireTTLs(machine, now)
		return nil
	})
}
