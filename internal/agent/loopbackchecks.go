package agent

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
)

const (
	maxLoopbackChecks = 256 // Limits the checks that run at once. Further ones are skipped.
	// An EDS server that runs without --consul rejects the stream. It is asked again after this delay.
	loopbackRetryDelay = 5 * time.Second
)

// runLoopbackChecks runs the Consul checks of applications that listen only on loopback, which an EDS server cannot
// reach. The EDS server holds the definitions and schedules the checks, so a restarted agent has nothing to recover. It
// returns when the agent stops.
func (r *relay) runLoopbackChecks() {
	for r.ctx.Err() == nil {
		target := r.target.Load()
		var retry <-chan time.Time
		if target.transport != nil {
			err := serveLoopbackChecks(r.ctx, target)
			r.logger.Debug("the stream of loopback checks has ended", "err", err)
			retry = time.After(loopbackRetryDelay)
		}
		select {
		case <-retry:
		case <-target.replaced:
		case <-r.ctx.Done():
		}
		r.closeIfReplaced(target)
	}
}

// serveLoopbackChecks answers the requests of one EDS server, until the stream breaks, the agent moves to another
// server or ctx is done.
func serveLoopbackChecks(ctx context.Context, target *relayTarget) error {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	body, bodyWriter := io.Pipe()
	running.Go(func() {
		select {
		case <-target.replaced:
		case <-ctx.Done():
		}
		cancel()
		_ = body.Close() // This releases the goroutines that are writing replies.
	})
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+target.host+healthcheck.LoopbackPath, body)
	if err != nil {
		return err
	}
	resp, err := target.transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("the EDS server at %s answers %s", target.host, resp.Status)
	}
	replies, slots := &agentproto.Writer{Out: bodyWriter}, semaphore.NewWeighted(maxLoopbackChecks)
	var mysql healthcheck.MySQLGuard
	running.Go(func() { sendHeartbeats(ctx, replies) })
	return agentproto.Read(resp.Body, func(request healthcheck.LoopbackRequest) error {
		if !healthcheck.IsLoopback(request.Spec.Host) || !slots.TryAcquire(1) {
			skipped := healthcheck.Result{Outcome: healthcheck.Skipped}
			return replies.Write(healthcheck.LoopbackReply{ID: request.ID, Result: skipped})
		}
		running.Go(func() {
			defer slots.Release(1)
			result := checkOnLoopback(ctx, &mysql, request.Spec)
			if ctx.Err() == nil { // An interrupted check says nothing about the application.
				_ = replies.Write(healthcheck.LoopbackReply{ID: request.ID, Result: result}) // Read notices a broken stream.
			}
		})
		return nil
	})
}

// checkOnLoopback runs a check whose host is a loopback address or "localhost".
func checkOnLoopback(ctx context.Context, mysql *healthcheck.MySQLGuard, spec healthcheck.Spec) healthcheck.Result {
	return healthcheck.Runner{Dial: mysql.ProtectAs(spec.URL, hostos.From(ctx).Dial)}.Run(ctx, spec, spec.Host)
}

func sendHeartbeats(ctx context.Context, replies *agentproto.Writer) {
	tick := time.NewTicker(healthcheck.HeartbeatInterval)
	defer tick.Stop()
	for replies.Write(healthcheck.LoopbackReply{}) == nil {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}
