package ledger

import (
	"testing"
	"time"
)

// An Envoy without ADS opens a stream for each of its clusters.
func TestEnvoyWithSeveralStreamsIsReportedAsConnectingAndDisconnectingOnce(t *testing.T) {
	l, now := New(10, testMaxNames), time.Now()
	var open []*Account
	for i := range 3 {
		c, _ := l.Open(TransportEDS, "10.0.0.1:1", now)
		open = append(open, c)
		if who, first := l.RecordRequest(c, "envoy", false, now); first != (i == 0) || who != (Identity{"envoy", TransportEDS, "10.0.0.1:1"}) {
			t.Errorf("stream %d: got %+v and first = %t, want the Envoy's identity, and true only for stream 0",
				i, who, first)
		}
		if _, again := l.RecordRequest(c, "envoy", false, now); again {
			t.Errorf("the second request of stream %d was reported as the process's first", i)
		}
	}
	idle, _ := l.Open(TransportEDS, "10.0.0.1:1", now)
	if _, last := l.Close(idle, false, now); last {
		t.Error("a stream without a request was reported as the process's last")
	}
	for i, c := range open {
		if _, last := l.Close(c, false, now); last != (i == 2) {
			t.Errorf("stream %d: last is %t, want true only for stream 2", i, last)
		}
	}
	if len(l.processes) != 0 {
		t.Errorf("%d processes are kept, want 0", len(l.processes))
	}
}
