package presence_test

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

func (s *testServer) reportExit(id string) { s.report(id, &client.EnvoyExit{}) }

func TestOnlyTheExitOfTheSameProcessEndsACutOff(t *testing.T) {
	for name, c := range map[string]struct{ hung, exited, want string }{
		"the same process":       {"old", "old", ""},
		"another process":        {"old", "new", edgeIsCutOff},
		"an Envoy without an ID": {"", "new", edgeIsCutOff},
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, _ *testFleet, a, b *testServer) {
				a.timeOut(a.connectProcess("edge", edgeIP, c.hung), nil)
				expectGaps(t, edgeIsCutOff, true, a, b)
				b.reportExit(c.exited)
				expectGaps(t, c.want, c.want != "", a, b)
			})
		})
	}
}

func TestExitBeforeTheTimeoutPreventsACutOff(t *testing.T) {
	inFleet(t, func(t *testing.T, _ *testFleet, a, b *testServer) {
		a.timeOut(a.connectProcess("edge", edgeIP, "old"), func() { a.reportExit("old") })
		expectGaps(t, "", false, a, b)
	})
}

func TestExitOfOneProcessDoesNotHideAnotherThatIsCutOff(t *testing.T) {
	for _, exited := range []string{"old", "new"} {
		for _, delay := range []time.Duration{0, time.Millisecond, settleTime} {
			inFleet(t, func(t *testing.T, _ *testFleet, a, b *testServer) {
				first, second := a.connectProcess("edge", edgeIP, "old"), b.connectProcess("edge", edgeIP, "new")
				heard := time.Now()
				a.timeOut(first, nil)
				time.Sleep(delay)
				b.ledger.RecordTimeout(second, heard.Add(delay), time.Now())
				expectGaps(t, edgeIsCutOff, true, a, b)
				a.reportExit(exited)
				b.reportExit(exited)
				expectGaps(t, edgeIsCutOff, true, a, b)
			})
		}
	}
}

// A record can arrive late, as when the servers could not reach each other for a while.
func TestExitDoesNotHideALateRecordOfAnotherProcess(t *testing.T) {
	for _, id := range []string{"old", ""} {
		inFleet(t, func(t *testing.T, _ *testFleet, a, b *testServer) {
			serving, stalled := a.connectProcess("edge", edgeIP, id), b.connectProcess("edge", edgeIP, "new")
			heard := time.Now()
			b.timeOut(stalled, nil)
			expectGaps(t, edgeIsCutOff, true, a, b)
			b.reportExit("new")
			expectGaps(t, "", false, a, b)
			a.ledger.RecordTimeout(serving, heard, time.Now())
			expectGaps(t, edgeIsCutOff, true, a, b)
		})
	}
}
