package ledger

import (
	"net/netip"
	"testing"
	"time"
)

func TestFindEnvoyReturnsConnectedAndRecentlyConnectedEnvoys(t *testing.T) {
	arrivedAt := time.Now()
	before := arrivedAt.Add(-time.Minute)
	after := arrivedAt.Add(time.Minute)
	for name, tc := range map[string]struct {
		host        string
		closed      bool
		since       time.Time
		wantMachine string
		wantFound   bool
	}{
		"connected recently":           {host: "web-1", since: before, wantMachine: "web-1", wantFound: true},
		"connected long ago":           {host: "web-1", since: after, wantMachine: "web-1", wantFound: true},
		"disconnected, recent arrival": {host: "web-1", closed: true, since: before, wantMachine: "web-1", wantFound: true},
		"disconnected, no host name":   {closed: true, since: before, wantFound: true},
		"disconnected, old arrival":    {host: "web-1", closed: true, since: after},
	} {
		t.Run(name, func(t *testing.T) {
			l := New(10, testMaxNames)
			c, _ := l.Open(TransportADS, "10.0.0.1:1", arrivedAt)
			l.SetHostName(c, tc.host)
			l.RecordRequest(c, "envoy", false, arrivedAt)
			if tc.closed {
				l.Close(c, false, arrivedAt)
			}
			machine, found := l.FindEnvoy("envoy", netip.MustParseAddr("10.0.0.1"), tc.since)
			if machine != tc.wantMachine || found != tc.wantFound {
				t.Errorf("got %q, %t; want %q, %t", machine, found, tc.wantMachine, tc.wantFound)
			}
		})
	}
}
