package main

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	requestsPerSecond    = 200
	defaultCallerTimeout = 3 * time.Second
)

// load sends POST requests on a fixed schedule, however many are unanswered. localfleet.Load is not suitable, because it
// skips requests while many are in flight, which would hide most of what a hung endpoint costs. Here the number in
// flight is limited only by the rate and the timeout.
type load struct {
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	answers []localfleet.Answer
}

// startLoad starts the load, which the given clients send in turn. The caller must call stop.
func startLoad(ctx context.Context, clients []*testfleet.Client, timeout time.Duration) *load {
	sending, cancel := context.WithCancel(ctx)
	l := &load{cancel: cancel}
	l.running.Go(func() {
		const interval = time.Second / requestsPerSecond
		sent := 0
		for due := time.Now(); backoff.Sleep(sending, time.Until(due)) == nil; due = due.Add(interval) {
			client := clients[sent%len(clients)].WithPath("/work").WithPost().WithTimeout(timeout)
			sent++
			l.running.Go(func() { l.send(ctx, client) })
		}
	})
	return l
}

func (l *load) send(ctx context.Context, client *testfleet.Client) {
	answer := client.Get(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.answers = append(l.answers, answer)
}

// stop stops sending, waits for the requests in flight, and returns all answers. It may be called again.
func (l *load) stop() []localfleet.Answer {
	l.cancel()
	l.running.Wait()
	return l.answers
}

// firstAnswerFrom returns when the application with the given process ID first answered, if it has.
func (l *load) firstAnswerFrom(pid string) (received time.Time, found bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.IndexFunc(l.answers, func(a localfleet.Answer) bool { return a.Body == pid }); i >= 0 {
		return l.answers[i].Received, true
	}
	return time.Time{}, false
}

func succeeded(a localfleet.Answer) bool { return a.Err == nil && a.Status == http.StatusOK }

// countLost returns how many requests failed or timed out.
func countLost(answers []localfleet.Answer) (n float64) {
	for _, a := range answers {
		if !succeeded(a) {
			n++
		}
	}
	return n
}
