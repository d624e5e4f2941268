package upstream

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	selfCheckMinBackoff = 10 * time.Millisecond // Delay before the first self-check. It doubles after each failure.
	selfCheckMaxBackoff = time.Minute
	selfCheckTimeout    = 2 * time.Second
	// Earlier failures are not logged, because an application may register before it serves.
	selfCheckWarnAfter = 3 * time.Second
)

// selfCheckLoop checks the health of a listener that the application serves itself, in the same way as an EDS server
// would, until a check passes. It logs a warning about failures, because otherwise EDS servers would remove the
// endpoint and nothing in this process's log would explain why. It also detects servers that speak only HTTP/2.
func (r *Registration) selfCheckLoop() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	r.wg.Go(func() {
		select {
		case <-r.done:
			cancel()
		case <-ctx.Done():
		}
	})
	for pause := selfCheckMinBackoff; ; pause = backoff.Next(pause, selfCheckMinBackoff, selfCheckMaxBackoff) {
		if backoff.Sleep(ctx, pause) != nil {
			return
		}
		m := r.Member()
		if r.servesHealth.Load() || m.Probe.Kind != fleet.ProbeHTTP {
			return
		}
		switch err := r.checkOwnHealth(ctx, m.Probe.Path); {
		case err == nil, ctx.Err() != nil:
			return
		case errors.Is(err, healthcheck.ErrHTTP2Only):
			r.announceHTTP2()
			return
		case time.Since(r.registeredAt) >= selfCheckWarnAfter:
			r.opts.log.Warn("this endpoint fails the health check of EDS servers, and gets no requests: "+
				"serve the check with Registration.Handler, or set WithHealthPath or WithProbe",
				"service", m.Service, "address", m.Endpoint.Addr, "err", err)
		}
	}
}

// announceHTTP2 announces that the endpoint speaks only HTTP/2, as gRPC servers do, and disables HTTP health checks.
func (r *Registration) announceHTTP2() {
	_, err := r.update(func(m *fleet.Member) {
		m.Probe.Kind, m.Probe.Path, m.Protocol = fleet.ProbeNone, "", fleet.ProtocolH2
	})
	if err != nil {
		r.opts.log.Warn("could not announce that this endpoint speaks only HTTP/2, so it gets no requests: "+
			"set WithProbe(fleet.ProbeNone) and WithProtocol(fleet.ProtocolH2)", "err", err)
		return
	}
	r.opts.log.Info("the listener speaks only HTTP/2, as gRPC does: EDS servers will use its announced health",
		"service", r.Member().Service)
}

// checkOwnHealth sends one health check to the listener. It returns nil for a 2xx response, or for any response from
// this registration's own handler.
func (r *Registration) checkOwnHealth(ctx context.Context, path string) error {
	ctx, cancel := context.WithTimeout(ctx, selfCheckTimeout)
	defer cancel()
	// Dialing an unspecified IP address connects to this machine.
	conn, err := r.opts.host.Dial(ctx, "tcp", r.ln.Addr().String())
	if err == nil && r.opts.protocol == fleet.ProtocolHTTPS {
		conn, err = healthcheck.StartTLS(ctx, conn)
	}
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	resp, err := healthcheck.Get(conn, r.Member().Endpoint.Addr.String(), path)
	if _, isSendError := errors.AsType[*healthcheck.SendError](err); isSendError ||
		errors.Is(err, healthcheck.ErrHTTP2Only) {
		return err
	}
	if err != nil {
		return fmt.Errorf("GET %s: %w", path, errors.Join(err, ctx.Err()))
	}
	defer resp.Body.Close()
	if !healthcheck.Healthy(resp) && resp.Header.Get(fleet.IDHeader) == "" {
		return fmt.Errorf("GET %s: %s", path, resp.Status)
	}
	return nil
}
