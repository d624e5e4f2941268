package healthcheck_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

// application reacts to each half-closed connection by closing it, unless it is stopped.
type application struct {
	isStopped bool
	waiting   []net.Conn
	open      int // The checks' connections that are open.
}

type checkConn struct {
	net.Conn
	app  *application
	peer net.Conn
}

func (c checkConn) CloseWrite() error {
	c.app.waiting = append(c.app.waiting, c.peer)
	c.app.run()
	return nil
}

func (c checkConn) Close() error {
	c.app.open--
	return c.Conn.Close()
}

func (a *application) run() {
	if a.isStopped {
		return
	}
	for _, conn := range a.waiting {
		_ = conn.Close()
	}
	a.waiting = nil
}

// checkFor runs a check every second, and returns how long it took until one failed, or zero if none did.
func (a *application) checkFor(t *testing.T, d *healthcheck.HangDetector, period time.Duration) time.Duration {
	for began := time.Now(); time.Since(began) < period; time.Sleep(time.Second) {
		own, peer := net.Pipe()
		a.open++
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		err := d.Check(ctx, checkConn{own, a, peer})
		cancel()
		if a.open > 7 {
			t.Fatalf("%d connections are open", a.open)
		}
		if errors.Is(err, healthcheck.ErrHung) {
			return time.Since(began)
		}
	}
	return 0
}

func TestStoppedProcessFailsTheTCPCheckAfterHalfAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d healthcheck.HangDetector
		app := &application{}
		app.checkFor(t, &d, time.Minute)
		app.isStopped = true
		if took := app.checkFor(t, &d, time.Hour); took < 30*time.Second || took > 37*time.Second {
			t.Errorf("the check failed after %v", took)
		}
		if app.checkFor(t, &d, time.Second) == 0 {
			t.Error("the next check passed")
		}
		app.isStopped = false
		app.waiting = nil // An outage of the network has lost the earlier connections.
		if app.checkFor(t, &d, time.Minute) != 0 {
			t.Error("a check failed after the process ran again")
		}
		if d.Reset(); app.open != 0 {
			t.Errorf("%d connections are still open", app.open)
		}
	})
}

func TestBusyApplicationPassesTheTCPCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d healthcheck.HangDetector
		defer d.Reset()
		app := &application{}
		app.checkFor(t, &d, 10*time.Second)
		for range 20 {
			app.isStopped = true
			if took := app.checkFor(t, &d, 28*time.Second); took != 0 {
				t.Fatalf("the check failed after %v", took)
			}
			app.isStopped = false
			app.run()
		}
	})
}

func TestApplicationThatNeverReactsPassesTheTCPCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d healthcheck.HangDetector
		defer d.Reset()
		app := &application{isStopped: true}
		app.checkFor(t, &d, 10*time.Second)
		app.isStopped = false
		app.run() // It restarts, which closes its connections.
		app.isStopped = true
		if took := app.checkFor(t, &d, time.Hour); took != 0 || app.open > 1 {
			t.Errorf("the check failed after %v, and keeps %d connections", took, app.open)
		}
	})
}
