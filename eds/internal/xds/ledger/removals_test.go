package ledger

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
)

// subscribedClient returns a client of "web" that has acknowledged one push.
func subscribedClient(l *Ledger, node string, seq uint64) *Account {
	c, _ := l.Open(TransportADS, "10.0.0.1:2", time.Now())
	l.RecordRequest(c, node, false, time.Now())
	c.Acks.Subscribe([]string{"web"})
	acknowledge(c, seq)
	return c
}

func acknowledge(c *Account, seq uint64) {
	nonce := fmt.Sprint(seq)
	c.Acks.RecordSent(Response{Nonce: nonce, Seq: seq, Items: []Item{{Name: "web", Version: nonce}}}, true)
	c.Acks.Ack(nonce)
}

func TestEndpointRemovalLatencyIsMeasuredFromPushToClientACK(t *testing.T) {
	addr, id := netip.MustParseAddrPort("10.0.0.7:80"), uuid.UUID{7}
	for _, slowest := range []time.Duration{796 * time.Millisecond, 2 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			l := New(100, 10)
			l.RecordPush(1, []Publication{{Service: "web", Changes: []Change{{Addr: addr, ID: id, InService: true}}}})
			var clients []*Account
			for i := range 41 {
				clients = append(clients, subscribedClient(l, fmt.Sprintf("edge-%d", i), 1))
			}
			l.RecordPush(2, []Publication{{Service: "web", Changes: []Change{{Addr: addr, ID: id}}}})
			time.Sleep(3 * time.Millisecond)
			for _, c := range clients[1:] {
				acknowledge(c, 2)
			}
			subscribedClient(l, "a client that came later", 2)
			l.RecordPush(3, []Publication{{Service: "web", Changes: []Change{{Addr: addr, Removed: true}}}})
			time.Sleep(slowest - 3*time.Millisecond)
			if slowest < measurementTimeout {
				if got := l.TakeRemovals(time.Now()); got != nil {
					t.Errorf("got the measurements %+v before the last ACK, want none", got)
				}
				acknowledge(clients[0], 3)
			}
			got := l.TakeRemovals(time.Now())
			if len(got) != 1 || got[0].Endpoints[0] != (AffectedEndpoint{addr, id}) || got[0].Clients != 41 || got[0].Median != 3*time.Millisecond ||
				got[0].Worst[0] != (SlowClient{"edge-0", slowest}) || len(got[0].Worst) != 5 {
				t.Errorf("got %+v, want one removal with 41 clients, a median of 3ms, and edge-0 first of the 5 slowest",
					got)
			}
			if again := l.TakeRemovals(time.Now()); again != nil {
				t.Errorf("the second TakeRemovals returned %+v, want nothing", again)
			}
		})
	}
}

// A client may wait for the first endpoint of a service.
func TestPropagationLatencyIsMeasuredWhenAServiceGetsItsFirstEndpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(100, 10)
		l.MeasureChanges()
		c, _ := l.Open(TransportADS, "10.0.0.1:2", time.Now())
		l.RecordRequest(c, "edge", false, time.Now())
		c.Acks.Subscribe([]string{"web"})
		clients := []*Account{c}
		time.Sleep(time.Second)
		addr, id := netip.MustParseAddrPort("10.0.0.7:80"), uuid.UUID{7}
		for seq, change := range []Change{{Addr: addr, ID: id, InService: true}, {Addr: addr}, {Addr: addr, Removed: true}} {
			l.RecordPush(uint64(seq+1), []Publication{{Service: "web", Changes: []Change{change}}})
			time.Sleep(5 * time.Millisecond)
			for _, c := range clients {
				acknowledge(c, uint64(seq+1))
			}
			clients = append(clients, subscribedClient(l, "a client that came later", uint64(seq+1)))
			time.Sleep(minReportDelay)
			got := l.TakeChanges(time.Now())
			if change.Removed { // The endpoint was already out of service.
				if got != nil {
					t.Errorf("got the measurements %+v, want none", got)
				}
				continue
			}
			if len(got) != 1 || got[0].Endpoints[0] != (AffectedEndpoint{addr, id}) || got[0].Clients != seq+1 || got[0].Median != 5*time.Millisecond {
				t.Errorf("change %d: got %+v, want one measurement of the earlier clients with a median of 5ms",
					seq, got)
			}
		}
	})
}

func TestMedianLatencyIsEstimatedFromALimitedNumberOfSamples(t *testing.T) {
	m := measurement{stride: 1}
	const clients = 100_000
	for i := range clients {
		m.addSample(nil, time.Duration(i))
	}
	if median := m.samples[len(m.samples)/2]; median < clients*49/100 || median > clients*51/100 || cap(m.samples) > 2*maxSamples {
		t.Errorf("the median is %d for %d clients with room for %d samples, want the middle value and at most 2*maxSamples",
			median, clients, cap(m.samples))
	}
}
