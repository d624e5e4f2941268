package presence_test

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/draintime"
)

const (
	secondIsLost = "EDS server 10.0.0.2:7946 is unreachable, and "
	notMoved     = secondIsLost + "1 Envoy that used it has not connected to another server: edge@10.0.1.1"
	halfMoved    = secondIsLost + "its Envoys have moved only 6 of 12 subscriptions to another server: edge@10.0.1.1"
)

// openStreams opens n streams on the one connection of an Envoy without ADS.
func (s *testServer) openStreams(n int) {
	time.Sleep(time.Millisecond)
	for range n {
		c, _ := s.ledger.Open(ledger.TransportEDS, "10.0.1.1:40000", time.Now())
		s.ledger.RecordRequest(c, "edge", false, time.Now())
		c.Acks.Subscribe([]string{"web"})
	}
}

// losePower stops the server once the others have its list.
func (s *testServer) losePower() {
	time.Sleep(time.Second)
	s.exit(fleet.Dead)
}

func TestEnvoyIsAwaitedUntilAllItsStreamsHaveMoved(t *testing.T) {
	inFleet(t, func(t *testing.T, f *testFleet, a, b *testServer) {
		c := f.start(3, disk{})
		a.openStreams(12) // Envoy spreads its streams over the servers, and these never move.
		b.openStreams(12)
		b.losePower()
		expectGaps(t, notMoved, true, a, c)
		a.openStreams(2)
		c.openStreams(4)
		expectGaps(t, halfMoved, true, a, c)
		c.openStreams(6)
		expectGaps(t, "", false, a, c)
	})
}

func TestHalfMovedEnvoyBlocksWaitsForTenMinutes(t *testing.T) {
	inFleet(t, func(t *testing.T, _ *testFleet, a, b *testServer) {
		b.openStreams(12)
		b.losePower()
		a.openStreams(6)
		time.Sleep(observed.MissingProblemPeriod - 2*settleTime)
		expectGaps(t, halfMoved, true, a)
		expectGaps(t, "", true, a)
	})
}

func TestADSStreamMayMoveWithFewerServices(t *testing.T) {
	inFleet(t, func(t *testing.T, _ *testFleet, a, b *testServer) {
		b.connect("edge", "10.0.1.1").Acks.Subscribe([]string{"retired"})
		b.losePower()
		a.connect("edge", "10.0.1.1")
		expectGaps(t, "", false, a)
	})
}

// During a reload, two processes have the same node ID and address.
func TestBothProcessesOfAReloadingEnvoyMustMove(t *testing.T) {
	for ids, want := range map[[2]string]string{
		{"old", "new"}: notMoved,
		{"", ""}:       secondIsLost + "its Envoys have moved only 1 of 2 subscriptions to another server: edge@10.0.1.1",
	} {
		inFleet(t, func(t *testing.T, _ *testFleet, a, b *testServer) {
			b.connectProcess("edge", edgeIP, ids[0])
			b.connectProcess("edge", edgeIP, ids[1])
			b.losePower()
			a.connectProcess("edge", edgeIP, ids[0])
			expectGaps(t, want, true, a)
			a.connectProcess("edge", edgeIP, ids[1])
			expectGaps(t, "", false, a)
		})
	}
}

func TestCutOffEnvoyGetsTimeToReconnectItsOtherStreams(t *testing.T) {
	inFleet(t, func(t *testing.T, _ *testFleet, a, b *testServer) {
		a.timeOut(a.connect("edge", "10.0.1.1"), nil)
		expectGaps(t, edgeIsCutOff, true, a, b)
		a.openStreams(1)
		time.Sleep(draintime.MaxReconnectBackoff)
		if len(a.Gaps("web").Blocking) == 0 || len(b.Gaps("web").Blocking) == 0 {
			t.Error("a wait succeeds although the Envoy's other streams may still be backing off")
		}
		expectGaps(t, "", false, a, b)
	})
}

func TestEnvoyThatIsCutOffAgainGetsTheTimeAgain(t *testing.T) {
	inFleet(t, func(t *testing.T, _ *testFleet, a, _ *testServer) {
		a.timeOut(a.connect("edge", "10.0.1.1"), nil)
		expectGaps(t, edgeIsCutOff, true, a)
		c := a.connect("edge", "10.0.1.1")
		time.Sleep(time.Second)
		a.ledger.RecordTimeout(c, time.Now(), time.Now())
		a.ledger.Close(c, true, time.Now())
		expectGaps(t, edgeIsCutOff, true, a)
		a.openStreams(1)
		time.Sleep(draintime.MaxReconnectBackoff)
		if len(a.Gaps("web").Blocking) == 0 {
			t.Error("the second return ended the cut-off at once")
		}
	})
}
