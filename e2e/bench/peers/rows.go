package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	crashTime    = 2 * time.Second // How long a crashed endpoint stays down.
	faultTime    = 4 * time.Second // How long the load continues after a hang or the loss of a machine.
	slowLoadTime = 3 * time.Second
)

// trial runs a scenario once on a new deployment, and adds what it has measured to results.
type trial func(ctx context.Context, d *deployment, results samples) error

// row is a scenario. It has either a trial, which fills one or two columns of the main table, or workloads, each of
// which gets a table of its own.
type row struct {
	name            string        // The name for -rows.
	once            bool          // One trial is enough, because it already covers many requests or many restarts.
	slowEndpoint    bool          // The first endpoint is 60 times slower than the others.
	failingEndpoint bool          // The first endpoint passes its health check, but fails every request of the load.
	httpsHosts      int           // The number of hosts for which the proxy terminates TLS. Zero means plain HTTP.
	onlyStacks      []string      // If set, only these stacks are measured.
	reloads         bool          // The proxy is started with whatever it needs to reload.
	copies          int           // The number of endpoints. Zero means numEndpoints.
	extraTrials     int           // The row gets this many trials more than -trials says.
	callerTimeout   time.Duration // Zero means defaultCallerTimeout.
	trial           trial
	workloads       []workload

	// If set, the next stack's trial starts after this time, because a trial is idle for most of its duration.
	overlapsAfter time.Duration
}

// trialCount returns how many trials the row gets, given the value of -trials.
func (r row) trialCount(requested int) int {
	if r.once {
		return 1
	}
	return requested + r.extraTrials
}

func allRows() []row {
	// Each proxy is measured over HTTPS with its default policy only, because TLS costs the same with every policy.
	transferStacks := []string{"rollcall", "traefik"}
	httpsStacks := []string{"rollcall", "traefik", "caddy"}
	defaultStacks := []string{"rollcall", "traefik", "caddy", "haproxy"}
	return slices.Concat(hangRows(), []row{
		{name: "crash", trial: crashAndRestart},
		{name: "rolling", once: true, trial: restartInTurn},
		{name: "only-copy", copies: 1, callerTimeout: patientCallerTimeout, onlyStacks: defaultStacks, trial: restartOnlyCopy},
		{name: "slow", once: true, slowEndpoint: true, trial: measureSlowShare},
		{name: "machine", trial: loseMachine},
		{name: "reload", reloads: true, trial: reloadRepeatedly},
		{name: "upload", once: true, httpsHosts: 1, onlyStacks: transferStacks, trial: measureUpload},
		{name: "download", once: true, httpsHosts: 1, onlyStacks: transferStacks, trial: measureDownload},
		{name: "throughput", workloads: []workload{http1()}},
		{name: "https-1", httpsHosts: 1, onlyStacks: httpsStacks, workloads: []workload{http1(), http2()}},
		{name: "https-200", httpsHosts: manyHosts, onlyStacks: httpsStacks, workloads: []workload{http1(), http2()}},
	})
}

// underLoad runs a scenario while the load is sent, and returns the answers. The scenario begins at a random moment, so
// that a fault does not always hit the same phase of a stack's health checks.
func underLoad(ctx context.Context, d *deployment, scenario func(*load) error) ([]localfleet.Answer, error) {
	clients := []*testfleet.Client{d.client}
	if d.isReloadable { // A reload can close an open connection or refuse a new one, so the load needs both.
		clients = append(clients, clientWithoutKeepAlive(d))
	}
	l := startLoad(ctx, clients, d.callerTimeout)
	defer l.stop()
	delay := 200*time.Millisecond + rand.N(time.Second) // #nosec G404 -- This is only jitter.
	if err := backoff.Sleep(ctx, delay); err != nil {
		return nil, err
	}
	if err := scenario(l); err != nil {
		return nil, err
	}
	return l.stop(), nil
}

// startAndAwait starts an endpoint, and returns how long it took until it answered a request of the load.
func startAndAwait(ctx context.Context, d *deployment, e *endpoint, l *load) (time.Duration, error) {
	if err := d.stack.driver.startEndpoint(ctx, d, e); err != nil {
		return 0, err
	}
	var pid int
	if err := e.process.Await(ctx, func(ctx context.Context) (err error) {
		pid, err = d.appPID(ctx, e)
		return err
	}); err != nil {
		return 0, err
	}
	var took time.Duration
	err := e.process.Await(ctx, func(context.Context) error {
		received, found := l.firstAnswerFrom(strconv.Itoa(pid))
		if took = received.Sub(e.process.Started); !found {
			return fmt.Errorf("endpoint %s gets no requests", e.addr())
		}
		return nil
	})
	return took, err
}

// crashAndRestart kills an application with SIGKILL, and later starts it again.
func crashAndRestart(ctx context.Context, d *deployment, results samples) error {
	e := d.endpoints[0]
	var startTime time.Duration
	answers, err := underLoad(ctx, d, func(l *load) (err error) {
		if err := d.signalApp(ctx, e, syscall.SIGKILL); err != nil {
			return err
		}
		if err := errors.Join(backoff.Sleep(ctx, crashTime), d.stack.driver.stopEndpoint(ctx, d, e)); err != nil {
			return err
		}
		startTime, err = startAndAwait(ctx, d, e, l)
		return err
	})
	if err == nil {
		results.add(columnCrash, countLost(answers))
		results.add(columnStart, float64(startTime.Milliseconds()))
	}
	return err
}

// restartInTurn restarts each endpoint, and moves on as soon as its new process has answered a request.
func restartInTurn(ctx context.Context, d *deployment, results samples) error {
	answers, err := underLoad(ctx, d, func(l *load) error {
		for _, e := range d.endpoints {
			if err := d.stack.driver.stopEndpoint(ctx, d, e); err != nil {
				return err
			}
			if _, err := startAndAwait(ctx, d, e, l); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		results.add(columnRolling, countLost(answers))
	}
	return err
}

// hangRows returns the rows in which one endpoint hangs. They get more trials, because the README repeats their results.
func hangRows() []row {
	return []row{
		{name: "hang-of-five", extraTrials: 2, trial: hangEndpoint(columnHangOfFive)},
		{name: "hang-of-two", extraTrials: 2, copies: 2, trial: hangEndpoint(columnHangOfTwo)},
	}
}

// hangEndpoint returns a trial that pauses an application with SIGSTOP. Its kernel still accepts connections.
func hangEndpoint(c column) trial {
	return func(ctx context.Context, d *deployment, results samples) error {
		answers, err := underLoad(ctx, d, func(*load) error {
			if err := d.signalApp(ctx, d.endpoints[0], syscall.SIGSTOP); err != nil {
				return err
			}
			return backoff.Sleep(ctx, faultTime)
		})
		if err == nil {
			results.add(c, countLost(answers))
		}
		return err
	}
}

// measureSlowShare measures the share of the requests that the slow endpoint answers.
func measureSlowShare(ctx context.Context, d *deployment, results samples) error {
	pid, err := d.appPID(ctx, d.endpoints[0])
	if err != nil {
		return err
	}
	answers, err := underLoad(ctx, d, func(*load) error { return backoff.Sleep(ctx, slowLoadTime) })
	if err != nil {
		return err
	}
	if lost := countLost(answers); lost > 0 {
		return fmt.Errorf("%.0f of %d requests failed although no endpoint did", lost, len(answers))
	}
	slow := 0
	for _, a := range answers {
		if a.Body == strconv.Itoa(pid) {
			slow++
		}
	}
	results.add(columnSlow, 100*float64(slow)/float64(len(answers)))
	return nil
}

// loseMachine disconnects a machine with two endpoints, which to the other machines is the same as a power loss.
func loseMachine(ctx context.Context, d *deployment, results samples) error {
	answers, err := underLoad(ctx, d, func(*load) error {
		if err := d.network.Cut(ctx, d.endpoints[0].machine, true); err != nil {
			return err
		}
		return backoff.Sleep(ctx, faultTime)
	})
	if err == nil {
		results.add(columnMachine, countLost(answers))
	}
	return err
}
