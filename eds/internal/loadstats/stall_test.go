package loadstats

import (
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"
)

func TestEndpointIsStalledOnlyIfItAloneFinishesNothing(t *testing.T) {
	working := func(int) Count { return Count{Issued: 50, Done: 50, Active: 1} }
	hung := func(second int) Count { return Count{Issued: 1, Active: uint64(second)} }
	for name, tt := range map[string]struct {
		suspect, other func(second int) Count
		wantFrom       int // The second from which the suspect is stalled, or 0 for never.
	}{
		"hung": {hung, working, 11},
		"hung, and callers give up at once": {func(second int) Count {
			if second%8 == 1 {
				return Count{Issued: 1}
			}
			return Count{}
		}, working, 41},
		"hung, in a service with many open streams": {hung, func(int) Count {
			return Count{Issued: 50, Done: 50, Active: 300}
		}, 18},
		"only old streams": {func(int) Count { return Count{Active: 500} }, working, 0},
		"a burst of streams": {func(second int) Count {
			if second == 1 {
				return Count{Issued: 500, Active: 500}
			}
			return Count{Active: 500}
		}, working, 0},
		"streams that were opened while the other endpoint was idle": {func(second int) Count {
			if second <= 20 {
				return hung(second)
			}
			return Count{Active: 20}
		}, func(second int) Count {
			if second <= 20 {
				return Count{}
			}
			return working(second)
		}, 0},
		"both endpoints hung": {hung, hung, 0},
		"a new endpoint of a service whose long polls take two minutes": {hung, func(int) Count {
			return Count{Issued: 1, Done: 1, Active: 120}
		}, 0},
		"slow, but it finishes requests": {func(second int) Count {
			return Count{Issued: 1, Done: uint64(1 - min(second%8, 1)), Active: 8}
		}, working, 0},
	} {
		t.Run(name, func(t *testing.T) {
			table := New(start)
			client := join(table, "a", zone)
			for second := 1; second <= 100; second++ {
				now := start.Add(time.Duration(second) * time.Second)
				var targets []TargetCount
				if n := tt.suspect(second); n != (Count{}) {
					targets = append(targets, TargetCount{Target{Addr: hostA}, n})
				}
				client.Report(web(append(targets, TargetCount{Target{Addr: hostB}, tt.other(second)})...), now)
				stalled := table.Stalled(now)["web"]
				got := len(stalled) == 1 && stalled[0].Addr == hostA
				if want := tt.wantFrom > 0 && second >= tt.wantFrom; got != want || len(stalled) > 1 {
					t.Fatalf("after %d s, the stalled endpoints are %v", second, stalled)
				}
			}
		})
	}
}

func TestStreamsAmongOtherRequestsNeverLookLikeAStall(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, streamShare := range []float64{0.05, 0.3, 0.7, 0.95} {
		table := New(start)
		client := join(table, "a", zone)
		var open [3]uint64
		seconds(1, 3600, func(now time.Time) {
			var targets []TargetCount
			for i := range open {
				n := Count{Issued: random.Uint64N(3)}
				for range n.Issued {
					if random.Float64() < streamShare {
						open[i]++
					} else {
						n.Done++
					}
				}
				n.Active = open[i]
				targets = append(targets, TargetCount{Target{Addr: netip.AddrPortFrom(hostA.Addr(), uint16(80+i))}, n})
			}
			client.Report(web(targets...), now)
			if stalled := table.Stalled(now); len(stalled) > 0 {
				t.Fatalf("with %v streams, the stalled endpoints are %v", streamShare, stalled)
			}
		})
	}
}

func TestDifferenceInFailuresMustBeBeyondChance(t *testing.T) {
	for _, tt := range []struct {
		endpoint, others Requests
		want             bool
	}{
		{Requests{5, 5}, Requests{40, 0}, true},
		{Requests{5, 5}, Requests{10, 0}, false},
		{Requests{25, 25}, Requests{200, 100}, true},
		{Requests{15, 15}, Requests{200, 100}, false},
		{Requests{100, 100}, Requests{200, 200}, false},
		{Requests{100, 0}, Requests{200, 200}, false},
		{Requests{100, 100}, Requests{}, false},
	} {
		if got := tt.endpoint.FailsSignificantlyMore(tt.others); got != tt.want {
			t.Errorf("%v compared with %v is %v", tt.endpoint, tt.others, got)
		}
	}
}
