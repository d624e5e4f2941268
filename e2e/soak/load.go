package main

import (
	"context"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const (
	requestsPerSecond = 25              // For each service, through each Envoy.
	callerTimeout     = 3 * time.Second // A request that takes longer is lost.
)

// load sends POST requests, which Envoy does not repeat once an endpoint may have received them. localfleet.Load is not
// suitable, because it skips requests while a few are in flight, which would hide most of what a pause costs. Here the
// number in flight is limited by the rate and callerTimeout.
type load struct {
	cancel  context.CancelFunc
	clients []*testfleet.Client
	running sync.WaitGroup

	mu      sync.Mutex
	outcome outcome
}

// outcome summarizes the requests of one round.
type outcome struct {
	sent, lost int
	answeredBy map[string]int // The number of responses by the ID of the application.
}

// startLoad starts sending requests. The caller must call stop.
func startLoad(ctx context.Context, lab *lab) *load {
	sending, cancel := context.WithCancel(ctx)
	l := &load{cancel: cancel, outcome: outcome{answeredBy: make(map[string]int)}}
	for _, edge := range edges {
		envoy := testfleet.NewClientVia(localfleet.DefaultAddresses().Listener, true, lab.network.Dialer(int(edge)))
		for _, service := range services {
			l.clients = append(l.clients, envoy.WithHost(service).WithPost().WithTimeout(callerTimeout))
		}
	}
	l.running.Go(func() {
		tick := time.NewTicker(time.Second / requestsPerSecond)
		defer tick.Stop()
		for {
			select {
			case <-sending.Done():
				return
			case <-tick.C:
			}
			for _, c := range l.clients {
				l.running.Go(func() { l.record(c.Get(ctx)) })
			}
		}
	})
	return l
}

func (l *load) record(a localfleet.Answer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.outcome.sent++
	if a.Failure() != nil {
		l.outcome.lost++
	} else {
		l.outcome.answeredBy[a.ID()]++
	}
}

// stop stops sending, and waits for the requests in flight.
func (l *load) stop() outcome {
	l.cancel()
	l.running.Wait()
	for _, c := range l.clients {
		c.Close()
	}
	return l.outcome
}
