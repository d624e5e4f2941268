package run

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/latejoin"
	"github.com/rollcall-fleet/rollcall/upstream"
)

// registration is the part of [upstream.Registration] that this package uses.
type registration interface {
	SetHealth(fleet.Health) error
	SetUnhealthy(detail string) error
	ReportCrashes(*fleet.Crashes) error
	Drain(context.Context) error
	DrainApplication(context.Context) error
	Failed() <-chan error
	Joined() <-chan struct{}
	Ready() <-chan struct{}
	Status() upstream.Status
	SplitChanged() <-chan struct{}
	EDSServers() int
	Close() error
}

// poolRegistration implements registration with package upstream.
type poolRegistration struct {
	*upstream.Registration
	splitChanged <-chan struct{}
}

// SplitChanged returns a channel that receives a value when NoShare or Needed in the status may have changed.
func (r poolRegistration) SplitChanged() <-chan struct{} { return r.splitChanged }

// membership registers the endpoint once it is healthy, and then publishes its health. Only the owning goroutine may
// call its methods, except for checkingServers and drain.
type membership struct {
	endpoint *Endpoint
	register func(context.Context, fleet.Health) (registration, error)

	member     registration // Nil until the endpoint is registered.
	wasHealthy bool         // Whether a health check has ever passed.
	// The same registration as member, for use by other goroutines.
	registered    atomic.Pointer[registration]
	latest        chan Verdict // Holds the newest verdict that has not been announced yet. Its capacity is one.
	publishing    sync.WaitGroup
	stopReporting func() // Stops reporting to the service manager.
}

// update registers the endpoint the first time it is healthy, and publishes its health after that. checkErr is the
// result of the latest health check.
func (m *membership) update(ctx context.Context, verdict Verdict, checkErr error) error {
	log := m.endpoint.Logger.With("service", m.endpoint.Service.Name, "address", m.endpoint.Address)
	if verdict.Health == fleet.Healthy {
		m.wasHealthy = true
		log.Info("healthy")
	} else {
		log.Warn(string(verdict.Health), "err", checkErr)
	}
	if m.member != nil {
		m.publish(verdict)
		return nil
	}
	return m.join(ctx, verdict.Health)
}

// join registers the endpoint with the given health. The service manager gets no report before the endpoint has been
// announced as healthy, because the first report may say that the service is ready.
func (m *membership) join(ctx context.Context, initial fleet.Health) error {
	member, err := m.register(ctx, initial)
	if err != nil {
		return err
	}
	m.member, m.latest = member, make(chan Verdict, 1)
	m.registered.Store(&member)
	reportCtx, stopReporting := context.WithCancel(context.WithoutCancel(ctx))
	m.stopReporting = stopReporting
	startReporting := sync.OnceFunc(func() {
		m.publishing.Go(func() { m.endpoint.Manager.reportStatus(reportCtx, member) })
	})
	if initial == fleet.Healthy {
		startReporting()
	}
	m.publishing.Go(func() {
		for verdict := range m.latest {
			if err := announce(member, verdict); err != nil && !errors.Is(err, upstream.ErrClosed) {
				m.endpoint.Logger.Warn("could not announce the health",
					"service", m.endpoint.Service.Name, "address", m.endpoint.Address, "err", err)
			}
			if verdict.Health == fleet.Healthy {
				startReporting()
			}
		}
	})
	return nil
}

func announce(member registration, verdict Verdict) error {
	if verdict.Health == fleet.Unhealthy {
		return member.SetUnhealthy(verdict.Detail)
	}
	return member.SetHealth(verdict.Health)
}

// publish queues a health announcement. Unlike SetHealth, it does not block.
func (m *membership) publish(verdict Verdict) {
	if m.member == nil {
		return
	}
	select {
	case <-m.latest: // Drop the stale value.
	default:
	}
	m.latest <- verdict
}

// checkingServers returns the number of EDS servers that also check the endpoint. It is 0 if they cannot run this kind
// of check, and otherwise at least 1, because a server may not have been discovered yet. Any goroutine may call it.
func (m *membership) checkingServers() int {
	if k := m.endpoint.Health.Probe.Kind; k != fleet.ProbeHTTP && k != fleet.ProbeTCP {
		return 0
	}
	if r := m.registered.Load(); r != nil {
		return max((*r).EDSServers(), 1)
	}
	return 1
}

// allowRestartAfterJoin lets a late join restart this process.
func (m *membership) allowRestartAfterJoin(ctx context.Context) {
	latejoin.Allow(ctx, latejoin.Process{
		HasServer: func() bool {
			member := m.registered.Load()
			return member != nil && (*member).EDSServers() > 0
		},
		// If systemd were told that the service is stopping, it would kill the restarted process.
		BeforeRestart: m.endpoint.Manager.Close,
	})
}

// failed returns a channel that receives an error if the registration fails permanently.
func (m *membership) failed() <-chan error {
	if m.member == nil {
		return nil
	}
	return m.member.Failed()
}

// drain blocks until no Envoy sends requests, the drain fails, or ctx is done. Any goroutine may call it after the last
// update. how is registration.Drain or registration.DrainApplication.
func (m *membership) drain(ctx context.Context, how func(registration, context.Context) error) {
	if m.member == nil || !m.wasHealthy {
		return
	}
	log := m.endpoint.Logger.With("service", m.endpoint.Service.Name)
	log.Info("draining")
	switch err := how(m.member, ctx); {
	case ctx.Err() != nil:
	case err != nil:
		log.Warn("drain incomplete: stopping anyway", "err", err)
	default:
		log.Info("drained")
	}
}

// leave closes the registration. No other method may be called after it.
func (m *membership) leave() error {
	if m.member == nil {
		return nil
	}
	close(m.latest)
	m.stopReporting()
	m.publishing.Wait()
	return m.member.Close()
}
