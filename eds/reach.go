package eds

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"syscall"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/membersync"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe/descriptors"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
	"github.com/rollcall-fleet/rollcall/internal/sys/localaddr"
)

// reachChecker performs the network checks that find out whether members and endpoints are reachable. Its connections
// count against the budget of file descriptors.
type reach struct {
	pool   *gossip.Pool
	files  *descriptors.Budget
	relays *relays

	// isRegisteredAlive reports whether there is other evidence that an application that registered over HTTP is alive.
	hears func(ctx context.Context, endpoint probe.Key) bool
}

func newReach(pool *gossip.Pool, files *descriptors.Budget) reach {
	return reach{pool: pool, files: files, relays: newRelays(pool.Self().Gossip.Addr(), pool.Members)}
}

// ping reports whether the process at t's gossip address answers a ping.
func (r reach) ping(ctx context.Context, t probe.Target) bool {
	return t.Gossip.IsValid() && r.pool.Ping(ctx, t.ID, t.Gossip)
}

// challenge asks the process at t's gossip address to prove that it is the member with t's ID.
func (r reach) challenge(ctx context.Context, t probe.Target) bool {
	return t.ID != uuid.Nil && t.Gossip.IsValid() && r.pool.Vouch(ctx, &fleet.Member{ID: t.ID, Gossip: t.Gossip})
}

// challengeIndirectly asks other members to challenge the member at t's gossip address.
func (r reach) elsewhere(ctx context.Context, t probe.Target) bool {
	if t.Registered {
		return r.hears(ctx, t.Key)
	}
	if t.ID == uuid.Nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, questionWait)
	defer cancel()
	if r.relays.asking.Acquire(ctx, 1) != nil {
		return false
	}
	defer r.relays.asking.Release(1)
	return r.pool.Elsewhere(ctx, &fleet.Member{ID: t.ID, Gossip: t.Gossip}, r.relays.choose(t.Gossip.Addr()))
}

// isRegisteredAlive reports whether the application of a registered endpoint is alive although its port refuses
// connections from this server. The refusal may come from a firewall, unless the endpoint is on this machine. The
// application counts as alive if another EDS server reaches it or, if no other server has tried, if it still keeps its
// registration request open.
func hears(ctx context.Context, endpoint probe.Key, registered *regstore.Store, others *peers.Peers) bool {
	if localaddr.Has(endpoint.Addr.Addr()) {
		return false
	}
	reached, tried := others.Reaches(ctx, endpoint)
	_, held := registered.Known(endpoint)
	return reached || !tried && held
}

// isMachineUp reports whether there is any sign of life from an agent's machine. A response from its kernel on the
// gossip port or one of the given ports is enough, as is an answer from the agent to this server or to other members.
func (r reach) there(ctx context.Context, agent uuid.UUID, ports []netip.AddrPort) bool {
	var signs []func() bool
	members := r.pool.Members()
	if i, known := fleet.FindMember(members, agent); known && members[i].Gossip.IsValid() {
		m := members[i]
		ports = append(ports, m.Gossip)
		signs = append(signs,
			func() bool { return r.pool.Ping(ctx, m.ID, m.Gossip) },
			func() bool { return r.pool.Elsewhere(ctx, m, r.relays.choose(m.Gossip.Addr())) },
		)
	}
	for _, port := range ports {
		signs = append(signs, func() bool {
			err := r.connect(ctx, port)
			return err == nil || errors.Is(err, syscall.ECONNREFUSED)
		})
	}
	said := make(chan bool, len(signs)) // Each check returns when ctx is done.
	for _, sign := range signs {
		go func() { said <- sign() }()
	}
	for range signs {
		if <-said {
			return true
		}
	}
	return false
}

// connect opens a connection to addr and closes it again.
func (r reach) connect(ctx context.Context, addr netip.AddrPort) error {
	conn, err := r.files.Dial(ctx, "tcp", addr.String())
	if err == nil {
		_ = conn.Close()
	}
	return err
}

// accepts reports whether addr accepts a connection.
func (r reach) accepts(ctx context.Context, addr netip.AddrPort) bool {
	return r.connect(ctx, addr) == nil
}

// refuses reports whether addr refuses a connection.
func (r reach) refuses(ctx context.Context, addr netip.AddrPort) bool {
	return errors.Is(r.connect(ctx, addr), syscall.ECONNREFUSED)
}

// openHealthStream opens a stream on which the target's member reports the health of its endpoint.
func (r reach) report(ctx context.Context, t probe.Target) (probe.Stream, error) {
	if t.ID == uuid.Nil {
		return nil, probe.ErrNoStream
	}
	give, err := r.files.Acquire()
	if err != nil {
		return nil, err
	}
	l, err := r.pool.Link(ctx, &fleet.Member{ID: t.ID, Gossip: t.Gossip})
	switch {
	case errors.Is(err, gossip.ErrNoLink):
		give()
		return nil, probe.ErrNoStream
	case err != nil:
		give()
		return nil, err
	}
	return &reports{link: l, first: true, give: give}, nil
}

// healthStream adapts a gossip link to probe.Stream.
type reports struct {
	link  *gossip.Link
	first bool // The next Read returns the report that arrived when the link was opened.
	give  func()
}

// Ask implements probe.Stream.
func (r *reports) Ask() error { return r.link.Ask() }

// Read implements probe.Stream. A draining endpoint counts as healthy, because it still answers.
func (r *reports) Read() (healthy bool, err error) {
	report := r.link.First
	if !r.first {
		report, err = r.link.Read()
	}
	r.first = false
	return report.Health != fleet.Unhealthy, err
}

// Close implements probe.Stream.
func (r *reports) Close() error {
	defer r.give()
	return r.link.Close()
}

// openOptionalStream opens a stream to a member if enough file descriptors are left.
func (r reach) link(ctx context.Context, m *fleet.Member) (membersync.Stream, error) {
	give, err := r.files.AcquireOptional()
	if err != nil {
		return nil, err
	}
	l, err := r.pool.Link(ctx, m)
	if err != nil {
		give()
		return nil, err
	}
	return sparing{l, give}, nil
}

// budgetedStream is a stream that returns its file descriptor to the budget when it is closed.
type sparing struct {
	membersync.Stream
	give func()
}

// Close implements membersync.Stream.
func (s sparing) Close() error {
	defer s.give()
	return s.Stream.Close()
}

// checkOnce performs one health check of an endpoint that the prober does not watch yet.
func (r reach) try(ctx context.Context, m fleet.Member) error {
	if m.Probe.Kind == fleet.ProbeNone {
		return nil
	}
	addr := m.Endpoint.Addr.String()
	conn, err := r.files.Dial(ctx, "tcp", addr)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED) && !m.Endpoint.Addr.Addr().IsLoopback():
		return fmt.Errorf("%s refuses connections: the program has to listen at this address, or at all of its machine, not at 127.0.0.1 alone", addr)
	case errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("%s refuses connections", addr)
	case err != nil:
		return fmt.Errorf("%s takes no connection in time", addr)
	case m.Probe.Kind == fleet.ProbeTCP:
		return conn.Close()
	}
	defer conn.Close()
	if end, ok := ctx.Deadline(); ok {
		_ = conn.SetDeadline(end) // This cannot fail on an open connection.
	}
	return askHealth(conn, addr, m.Probe.Path)
}

// maxHealthResponseSize limits how many bytes of a health check's response are read.
const maxHealthAnswer = 128 << 10

// checkHTTPHealth sends one health check over conn. Users with the viewer role can read its error, so the error
// contains neither text from the application nor the query string, which may hold a secret.
func askHealth(conn io.ReadWriter, addr, path string) error {
	request := &http.Request{Method: http.MethodGet, URL: &url.URL{Opaque: path}, Host: addr, Header: http.Header{"User-Agent": {"rollcall-probe"}}, Close: true}
	if err := request.Write(conn); err != nil {
		return fmt.Errorf("%s takes no request", addr)
	}
	shown, _, _ := strings.Cut(path, "?")
	answer, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxHealthAnswer)), request)
	if err != nil {
		return fmt.Errorf("GET http://%s%s has no answer in time", addr, shown)
	}
	defer healthcheck.Finish(answer)
	if !healthcheck.Healthy(answer) {
		return fmt.Errorf("GET http://%s%s answers %s", addr, shown, strings.TrimSpace(fmt.Sprint(answer.StatusCode, " ", http.StatusText(answer.StatusCode))))
	}
	return nil
}
