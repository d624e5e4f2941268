// Package notify tells people, by a webhook or through Alertmanager, which problems of the fleet
// last, and when they have ended. Problems are those of eds/internal/readers/status, and each
// server tells what it sees itself. The servers share what was sent, so that as a rule one of them
// sends it. What is to be sent follows from what the servers see and what was sent, without a clock
// or I/O (book.go).
package notify

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/time/rate"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

const (
	every   = 5 * time.Second // between two looks at the fleet
	part    = 20              // a look takes a twentieth of the time at most
	between = 10 * time.Second
	burst   = 3 // messages that do not wait for each other
)

// Options are the parts of a Notifier; all are required.
type Options struct {
	File       string          // YAML
	Files      *reload.Watcher // of it, and of those that it names
	Self       uuid.UUID
	Server     string // how people know this server
	Fleet      string
	Status     func(now time.Time) client.Status // with every problem
	Members    func() []*fleet.Member
	Ask        func(ctx context.Context, server *fleet.Member, question []byte) ([]byte, error)
	Sent       func(err error) // called after each message
	DB         database.Transactor
	Unreadable func(kind string) // called for each record that is skipped because it cannot be read
	Logger     *slog.Logger
}

// Notifier sends notifications. Its methods may be called from any goroutine, but for Run.
type Notifier struct {
	Options
	config func() *config
	told   latest.Signal // there is news for the other servers

	mu     sync.Mutex
	book   *book
	failed string // what was wrong with the last message; "": nothing

	// Owned by Run.
	limit    *rate.Limiter
	pause    time.Duration // after a failure
	next     time.Time     // no message is sent before
	repeated time.Time     // when Alertmanager was sent everything
}

// New returns a Notifier. Its error is one of the file or the database.
func New(opts Options) (*Notifier, error) {
	config, err := follow(opts.File, opts.Files, opts.Logger)
	if err != nil {
		return nil, err
	}
	n := &Notifier{Options: opts, config: config, told: latest.NewSignal(), limit: rate.NewLimiter(rate.Every(between), burst)}
	n.book = newBook(opts.Self, func(alert string) time.Duration { return cmp.Or(config().lasts, lasting(alert)) })
	return n, n.load()
}

// Run looks at the fleet and sends what is due, until ctx ends.
func (n *Notifier) Run(ctx context.Context) {
	var sharing sync.WaitGroup
	sharing.Go(func() { n.share(ctx) })
	defer sharing.Wait()
	for wait := time.Second; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		now := time.Now()
		s := n.Status(now)
		n.mu.Lock()
		n.book.look(now, s.Settled && !s.Isolated, statesOf(s, n.Server))
		n.mu.Unlock()
		wait = max(min(every, cmp.Or(n.config().lasts, every)), part*time.Since(now))
		n.deliver(ctx, now)
		n.save()
	}
}

// deliver sends what is due. There is no queue: what could not be sent is still due, or has ended.
func (n *Notifier) deliver(ctx context.Context, now time.Time) {
	if now.Before(n.next) {
		return
	}
	c := n.config()
	n.mu.Lock()
	due := n.book.due(now)
	notes := due
	if len(c.Alertmanagers) > 0 && (len(due) > 0 || now.Sub(n.repeated) >= resend) {
		notes = n.book.all(due)
	}
	n.mu.Unlock()
	if len(notes) == 0 || !n.limit.AllowN(now, 1) {
		return
	}
	taken, err := c.send(ctx, source{n.Fleet, n.Server}, notes, now)
	if ctx.Err() != nil {
		return
	}
	n.Sent(err)
	n.report(err)
	if !taken {
		n.retry(now, err)
		return
	}
	n.pause, n.repeated = 0, now
	if len(due) == 0 {
		return
	}
	n.mu.Lock()
	n.book.sent(now, due)
	n.mu.Unlock()
	n.told.Set()
	n.Logger.Info("notification sent", "states", len(due), "first", due[0].Alert, "service", due[0].Service, "firing", due[0].Ended.IsZero())
}

// retry waits for twice as long after each failure, or for as long as the receiver wants.
func (n *Notifier) retry(now time.Time, err error) {
	n.pause = min(max(2*n.pause, retryFirst), retryMost)
	wait := n.pause
	if r, ok := errors.AsType[*refusal](err); ok {
		wait = max(wait, r.after)
	}
	n.next = now.Add(wait)
}

// report logs a failure once.
func (n *Notifier) report(err error) {
	said := ""
	if err != nil {
		said = err.Error()
	}
	n.mu.Lock()
	was := n.failed
	n.failed = said
	n.mu.Unlock()
	switch {
	case said == was:
	case err != nil:
		n.Logger.Error("notifications cannot be sent; trying again: check the file of --notify, and the receiver", "err", err)
	default:
		n.Logger.Info("notifications are sent again")
	}
}

// Failure returns what was wrong with the last message, or "". n may be nil.
func (n *Notifier) Failure() string {
	if n == nil {
		return ""
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.failed
}
