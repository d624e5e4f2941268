// Package reach implements the network checks that the prober and other components ask for, on top of the gossip pool
// and the budget of file descriptors. This keeps those components independent of memberlist.
package reach

import (
	"context"
	"errors"
	"net/netip"
	"syscall"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/membersync"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe/descriptors"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/agentserver"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

// Checker checks whether members and endpoints can be reached. It is safe for concurrent use.
type Checker struct {
	pool     *gossip.Pool
	fdBudget *descriptors.Budget
	relays   *probe.Relays

	// isRegisteredAlive reports whether there is other evidence that an application that registered over HTTP is alive.
	isRegisteredAlive func(ctx context.Context, endpoint probe.Key) bool
}

// New returns a Checker. isRegisteredAlive takes the place of an indirect challenge for endpoints that do not gossip.
func New(
	pool *gossip.Pool,
	fdBudget *descriptors.Budget,
	isRegisteredAlive func(ctx context.Context, endpoint probe.Key) bool,
) Checker {
	return Checker{
		pool:              pool,
		fdBudget:          fdBudget,
		relays:            probe.NewRelays(pool.Self().Gossip.Addr(), pool.Members, pool.Elsewhere),
		isRegisteredAlive: isRegisteredAlive,
	}
}

// Ping reports whether the process at t's gossip address answers a ping.
func (r Checker) Ping(ctx context.Context, t probe.Target) bool {
	return t.Gossip.IsValid() && r.pool.Ping(ctx, t.ID, t.Gossip)
}

// Challenge asks the process at t's gossip address to prove that it is the member with t's ID, by echoing a random
// value.
func (r Checker) Challenge(ctx context.Context, t probe.Target) bool {
	return t.ID != uuid.Nil && t.Gossip.IsValid() && r.pool.Vouch(ctx, &fleet.Member{ID: t.ID, Gossip: t.Gossip})
}

// ChallengeIndirectly asks other members to challenge the member at t's gossip address. An application that registered
// over HTTP does not gossip and cannot be challenged, so other evidence is used for it.
func (r Checker) ChallengeIndirectly(ctx context.Context, t probe.Target, evidence probe.EvidenceFunc) bool {
	if t.Registered {
		return r.isRegisteredAlive(ctx, t.Key)
	}
	return r.relays.Challenge(ctx, t, evidence)
}

// connect tests whether addr accepts a connection.
func (r Checker) connect(ctx context.Context, addr netip.AddrPort) error {
	return healthcheck.Knock(ctx, r.fdBudget.Dial, addr.String())
}

// Accepts reports whether addr accepts a connection.
func (r Checker) Accepts(ctx context.Context, addr netip.AddrPort) bool {
	return r.connect(ctx, addr) == nil
}

// Refuses reports whether addr refuses a connection.
func (r Checker) Refuses(ctx context.Context, addr netip.AddrPort) bool {
	return errors.Is(r.connect(ctx, addr), syscall.ECONNREFUSED)
}

// MachineCheck returns the check that decides whether an agent's machine is still up.
func (r Checker) MachineCheck(evidence probe.EvidenceFunc) agentserver.MachineCheck {
	return agentserver.MachineCheck{
		Pool:          r.pool,
		Connect:       r.connect,
		AnswersOthers: func(ctx context.Context, m *fleet.Member) bool { return r.relays.Reach(ctx, m, evidence) },
	}
}

// OpenHealthStream opens a stream on which the target's member reports the health of its endpoint.
func (r Checker) OpenHealthStream(ctx context.Context, t probe.Target) (probe.Stream, error) {
	if t.ID == uuid.Nil {
		return nil, probe.ErrNoStream
	}
	release, err := r.fdBudget.Acquire()
	if err != nil {
		return nil, err
	}
	l, err := r.pool.Link(ctx, &fleet.Member{ID: t.ID, Gossip: t.Gossip})
	switch {
	case errors.Is(err, gossip.ErrNoLink):
		release()
		return nil, probe.ErrNoStream
	case err != nil:
		release()
		return nil, err
	}
	return &healthStream{link: l, first: true, release: release}, nil
}

// healthStream adapts a gossip link to probe.Stream.
type healthStream struct {
	link    *gossip.Link
	first   bool // The next Read returns the report that arrived when the link was opened.
	release func()
}

// Ask implements probe.Stream.
func (s *healthStream) Ask() error { return s.link.Ask() }

// Read implements probe.Stream. A draining endpoint counts as healthy, because it still answers.
func (s *healthStream) Read() (healthy bool, err error) {
	report := s.link.First
	if !s.first {
		report, err = s.link.Read()
	}
	s.first = false
	return report.Health != fleet.Unhealthy, err
}

// Close implements probe.Stream.
func (s *healthStream) Close() error {
	defer s.release()
	return s.link.Close()
}

// OpenOptionalStream opens a stream to a member if enough file descriptors are left. Such a stream only speeds up
// noticing that the member has exited, so health checks take priority.
func (r Checker) OpenOptionalStream(ctx context.Context, m *fleet.Member) (membersync.Stream, error) {
	release, err := r.fdBudget.AcquireOptional()
	if err != nil {
		return nil, err
	}
	l, err := r.pool.Link(ctx, m)
	if err != nil {
		release()
		return nil, err
	}
	return budgetedStream{l, release}, nil
}

// budgetedStream is a stream that returns its file descriptor to the budget when it is closed.
type budgetedStream struct {
	membersync.Stream
	release func()
}

// Close implements membersync.Stream.
func (s budgetedStream) Close() error {
	defer s.release()
	return s.Stream.Close()
}
