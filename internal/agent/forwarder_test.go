package agent

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/run"
)

func TestCheckBehindAForwarderNoticesAPortThatClosesLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var listenErr error
		looks := 0
		forwarder := run.Health{Check: func(context.Context) (func(), error) { return nil, nil }}
		health := seeThroughForwarder(func() error { looks++; return listenErr }, forwarder)
		checkAfter := func(wait time.Duration) error {
			time.Sleep(wait)
			_, err := health.Check(t.Context())
			return err
		}
		for range 5 {
			if err := checkAfter(time.Second); err != nil || looks != 1 {
				t.Fatalf("the check returns %v after %d looks, want a pass after one", err, looks)
			}
		}
		listenErr = errors.New("nothing listens")
		if checkAfter(listenerRecheckInterval) == nil || checkAfter(time.Second) == nil {
			t.Error("the check passes although the port has closed")
		}
		listenErr = nil
		if err := checkAfter(time.Second); err != nil {
			t.Errorf("the check returns %v after the port has opened again", err)
		}
	})
}
