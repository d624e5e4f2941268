package healthcheck

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// MaxBusyTime is how long an application may ignore the check tcp. It is long, because an application that handles one
	// request at a time ignores the check during each request. Callers need not wait for it, because the circuit breaker
	// steers them away from unanswered requests within seconds.
	MaxBusyTime = 30 * time.Second

	// sampleInterval limits how many connections a HangDetector keeps. It closes the others at once.
	sampleInterval = 5 * time.Second
	// pollTime is how long a read waits for a reaction that has had since the previous check to arrive.
	pollTime = time.Millisecond
)

// ErrHung means that an application which used to react to connections has ignored them for MaxBusyTime.
var ErrHung = errors.New("the application has ignored all connections for " + MaxBusyTime.String())

// HangDetector is the part of the check tcp that notices a process which has stopped running. The kernel accepts
// connections for such a process, so the detector closes its own side of a connection, and expects the application to
// react by sending something or by closing too. It sends no data, so it suits any protocol and causes no request.
//
// It judges only an application that has reacted before, because some never do. The zero value is ready for use, and it
// is safe for concurrent use.
type HangDetector struct {
	// MySQL opens the connections to the same application. The detector cannot judge one that it has recognised.
	MySQL MySQLGuard

	waiting atomic.Int32 // The checks that wait for a reaction.

	mu             sync.Mutex
	samples        []sample // The connections to which the application has yet to react, oldest first.
	lastSampled    time.Time
	hasJustSampled bool // The previous check took a sample.
	hasReacted     bool
	ignoredSince   time.Time // When the first sample since the last reaction was taken. Zero if there has been none.
}

type sample struct {
	net.Conn
	takenAt time.Time
}

// Check takes over a new connection to the application. It returns nil at once, unless the application seems to be hung.
// It then waits for a reaction on conn, and returns ErrHung if there is none before ctx is done. The verdict thus never
// rests on old connections only, which an outage of the network may have broken.
func (d *HangDetector) Check(ctx context.Context, conn net.Conn) error {
	if isSuspect := d.observe(ctx, conn); !isSuspect {
		return nil
	}
	defer conn.Close()
	d.waiting.Add(1)
	defer d.waiting.Add(-1)
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Now()) })()
	if halfClose(conn) && !awaitReaction(conn) {
		return ErrHung
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dropSamples()
	return nil
}

// IsWaiting reports whether a check has connected, and waits in vain for the application. It never blocks.
func (d *HangDetector) IsWaiting() bool { return d.waiting.Load() > 0 }

// observe reports whether the application seems to be hung. If not, it keeps conn as a sample or closes it.
func (d *HangDetector) observe(ctx context.Context, conn net.Conn) (isSuspect bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	if slices.ContainsFunc(d.samples, sample.hasReaction) {
		// An application that never reacts also closes an old connection when it exits, so only a prompt reaction counts.
		d.hasReacted = d.hasReacted || d.hasJustSampled
		d.dropSamples()
	}
	d.hasJustSampled = false
	if len(d.samples) > 0 && now.Sub(d.samples[0].takenAt) > MaxBusyTime {
		_ = d.samples[0].Close()
		d.samples = slices.Delete(d.samples, 0, 1)
	}
	if d.hasReacted && !d.ignoredSince.IsZero() && now.Sub(d.ignoredSince) >= MaxBusyTime {
		return true
	}
	// Several samples are needed, because one may have reached the only stuck worker of many.
	needsSample := now.Sub(d.lastSampled) >= sampleInterval && (d.hasReacted || len(d.samples) == 0)
	if !needsSample || ctx.Err() != nil || !halfClose(conn) {
		_ = conn.Close()
		return false
	}
	d.samples = append(d.samples, sample{conn, now})
	d.lastSampled = now
	d.hasJustSampled = true
	if d.ignoredSince.IsZero() {
		d.ignoredSince = now
	}
	return false
}

// dropSamples clears any suspicion. The caller must hold mu.
func (d *HangDetector) dropSamples() {
	for _, s := range d.samples {
		_ = s.Close()
	}
	d.samples = nil
	d.ignoredSince = time.Time{}
}

// Reset closes the detector's connections, and forgets what it knows about the application. The contexts of all running
// checks must be done, so that they keep no further connection.
func (d *HangDetector) Reset() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dropSamples()
	d.hasReacted = false
	d.lastSampled = time.Time{}
}

// halfClose reports whether conn supports that. Its error is left to the next read, which sees a reset too.
func halfClose(conn net.Conn) bool {
	half, ok := conn.(interface{ CloseWrite() error })
	return ok && !errors.Is(half.CloseWrite(), errors.ErrUnsupported)
}

func (s sample) hasReaction() bool {
	_ = s.SetReadDeadline(time.Now().Add(pollTime)) // If this fails, so does the read.
	return awaitReaction(s)
}

// awaitReaction reports whether the peer sends data, closes or resets conn before its read deadline.
func awaitReaction(conn net.Conn) bool {
	_, err := conn.Read(make([]byte, 1))
	return !errors.Is(err, os.ErrDeadlineExceeded)
}
