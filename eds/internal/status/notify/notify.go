// Package notify sends alerts about the fleet's problems, and about their resolution, to a webhook or to Alertmanager.
// The problems come from package verdict, so each EDS server observes its own and those of the servers that it reaches.
//
// The servers exchange what they have sent and stagger their sends, as an Alertmanager cluster does, so that normally
// only one of them sends each notification. The decision about what to send has no clock or I/O (see tracker.go).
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
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

const (
	checkInterval   = 5 * time.Second // How often the fleet's status is checked.
	minSendInterval = 10 * time.Second
	sendBurst       = 3 // How many messages may be sent without waiting for minSendInterval.
)

// Options configure a Notifier. All are required.
type Options struct {
	File    string          // The path of the YAML configuration.
	Files   *reload.Watcher // Reloads File and the files that it refers to.
	Self    uuid.UUID
	Server  string // This server's name in notifications.
	Fleet   string
	Verdict func(context.Context) *client.Verdict // Must include every problem. Nil only during shutdown.
	Servers func() roster.List
	// Sends a request to another EDS server, whose Notifier handles it in Answer, and returns the response.
	QueryPeer  func(ctx context.Context, server *fleet.Member, question []byte) ([]byte, error)
	Sent       func(err error) // Called after each attempt to send a message.
	DB         database.Transactor
	Unreadable func(kind string) // Called for each stored record that cannot be read.
	Logger     *slog.Logger
}

// Notifier tells operators about problems. Every few seconds it:
//   - converts the problems in the verdict to Conditions
//   - asks the tracker which Notifications are due: one when a Condition has lasted long enough for its alert to fire,
//     and another when it has resolved
//   - sends all due Notifications in one message to the receiver, which is a webhook or Alertmanager
//   - lets the heartbeat go out, unless a due Notification could not be sent
//
// A Notifier is safe for concurrent use, except that Run must only be called once.
type Notifier struct {
	Options
	config    func() *config // Returns nil until the files are usable, and never after that.
	heartbeat heartbeat
	syncNow   latest.Signal // Set when there are newly sent notifications to tell the other servers about.

	mu        sync.Mutex
	tracker   *tracker
	lastError string // The error of the last send, or "" if it succeeded.

	// Owned by Run.
	limit       *rate.Limiter
	backoff     time.Duration // The current delay after a failure.
	nextAttempt time.Time     // No message is sent before this time.
	lastResend  time.Time     // When all alerts were last sent to Alertmanager.
}

// New returns a Notifier. It fails if the database cannot be read. A configuration that cannot be used is reported
// by Options.Files instead, because serving does not depend on it.
func New(opts Options) (*Notifier, error) {
	config, err := watchConfig(opts.File, opts.Files, opts.Logger)
	if err != nil {
		return nil, err
	}
	n := &Notifier{
		Options:   opts,
		config:    config,
		heartbeat: heartbeat{logger: opts.Logger, client: newClient(nil)},
		syncNow:   latest.NewSignal(),
		limit:     rate.NewLimiter(rate.Every(minSendInterval), sendBurst),
	}
	n.tracker = newTracker(opts.Self, func(alert string) time.Duration {
		return cmp.Or(config().pendingFor, defaultPendingFor(alert))
	})
	return n, n.load()
}

// Run checks the fleet and sends notifications until ctx is done. It checks every checkInterval, or more often if alerts
// are configured to fire sooner than that.
//
// A server that is still discovering the fleet (not settled) or that cannot reach any endpoint (isolated) may overlook
// problems, so it does not resolve alerts.
func (n *Notifier) Run(ctx context.Context) {
	for n.config() == nil {
		if backoff.Sleep(ctx, time.Second) != nil {
			return
		}
	}
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() { n.syncLoop(ctx) })
	// Another goroutine writes to disk, because a hung write is one of the problems to report.
	saveWanted := latest.NewSignal()
	defer close(saveWanted)
	background.Go(func() {
		for range saveWanted {
			n.save()
		}
	})
	// The heartbeat has a goroutine too, so that a slow monitor delays no alert. It has no timer, so it stops if the
	// checks hang.
	mayBeat := latest.NewSignal()
	defer close(mayBeat)
	background.Go(func() {
		for range mayBeat {
			n.heartbeat.beat(ctx, n.config(), time.Now())
		}
	})
	for wait := time.Second; ; {
		if backoff.Sleep(ctx, wait) != nil {
			return
		}
		v := n.Verdict(ctx)
		if v == nil {
			continue
		}
		now := time.Now()
		n.mu.Lock()
		n.tracker.observe(now, v.Settled && !v.Isolated, conditionsOf(v))
		n.mu.Unlock()
		wait = min(checkInterval, cmp.Or(n.config().pendingFor, checkInterval))
		n.deliver(ctx, now)
		saveWanted.Set()
		if v.Settled && !n.hasUndeliverable(now) {
			mayBeat.Set()
		}
	}
}

// hasUndeliverable reports whether a notification is due although no receiver accepted the last message. That failure is
// not enough by itself, because nothing is retried once its problem is resolved.
func (n *Notifier) hasUndeliverable(now time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.backoff > 0 && len(n.tracker.dueNotifications(now)) > 0
}

// deliver sends the notifications that are due. Alertmanager expires alerts that are not repeated, so it is sent all
// earlier notifications along with the due ones. There is no queue: a notification that could not be sent is either
// still due at the next check or no longer relevant.
func (n *Notifier) deliver(ctx context.Context, now time.Time) {
	if now.Before(n.nextAttempt) {
		return
	}
	c := n.config()
	n.mu.Lock()
	due := n.tracker.dueNotifications(now)
	notifications := due
	if len(c.Alertmanagers) > 0 && (len(due) > 0 || now.Sub(n.lastResend) >= resendInterval) {
		notifications = n.tracker.allNotifications(due)
	}
	n.mu.Unlock()
	if len(notifications) == 0 || !n.limit.AllowN(now, 1) {
		return
	}
	accepted, err := c.send(ctx, sender{n.Fleet, n.Server}, notifications, now)
	if ctx.Err() != nil {
		return
	}
	n.Sent(err)
	n.recordResult(err)
	if !accepted {
		n.scheduleRetry(now, err)
		return
	}
	n.backoff, n.lastResend = 0, now
	if len(due) == 0 {
		return
	}
	n.mu.Lock()
	n.tracker.markSent(now, due)
	n.mu.Unlock()
	n.syncNow.Set()
	n.Logger.Info("notification sent",
		"states", len(due), "first", due[0].Alert, "service", due[0].Service, "firing", due[0].Ended.IsZero())
}

// scheduleRetry backs off exponentially, or for as long as the receiver's Retry-After header asks.
func (n *Notifier) scheduleRetry(now time.Time, err error) {
	n.backoff = backoff.Next(n.backoff, minBackoff, maxBackoff)
	wait := n.backoff
	if r, ok := errors.AsType[*statusError](err); ok {
		wait = max(wait, r.retryAfter)
	}
	n.nextAttempt = now.Add(wait)
}

// recordResult stores the outcome of a send, and logs it if it differs from the previous one.
func (n *Notifier) recordResult(err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	n.mu.Lock()
	was := n.lastError
	n.lastError = text
	n.mu.Unlock()
	switch {
	case text == was:
	case err != nil:
		n.Logger.Error("notifications cannot be sent; trying again: check the file of --notify, and the receiver",
			"err", err)
	default:
		n.Logger.Info("sending notifications has recovered")
	}
}

// Failure returns the error of the last send, or "" if it succeeded. It may be called on a nil Notifier.
func (n *Notifier) Failure() string {
	if n == nil {
		return ""
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.lastError
}
