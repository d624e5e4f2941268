package xds

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	loadstatsv3 "github.com/envoyproxy/go-control-plane/envoy/service/load_stats/v3"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
)

func TestDelayedLoadReportsDoNotMarkADrainingEndpointIdle(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, _ func() *envoy) {
		publishServices(s, "web")
		synctest.Wait()
		r := loadReporter{server: s, requestInterval: func(time.Duration) {}, buffers: &s.reportBuffers}
		defer r.leave()
		deliver := func(message *loadstatsv3.LoadStatsRequest) {
			b, err := proto.Marshal(message)
			must(t, err)
			r.throttle(t.Context())
			must(t, r.receive(mem.SliceBuffer(b)))
		}
		idle := &loadstatsv3.LoadStatsRequest{ClusterStats: []*endpointv3.ClusterStats{{ClusterName: "web"}}}
		deliver(&loadstatsv3.LoadStatsRequest{Node: &corev3.Node{Id: "edge"}})
		time.Sleep(3 * loadstats.Interval) // The network stalls, and then delivers three reports at once.
		e := loadstats.DrainingEndpoint{
			Service: "web", Addr: netip.MustParseAddrPort(hostA), QuietSince: time.Now().Add(25 * time.Millisecond),
		}
		for range 3 {
			deliver(idle)
		}
		edge := loadstats.Reporter{Node: "edge"}
		if s.loads.Idle(e, time.Now()) || s.loads.ConfirmedIdle(e)[edge] {
			t.Error("a report from before the drain shows that the requests have finished")
		}
		time.Sleep(loadstats.FastInterval)
		deliver(idle)
		if !s.loads.Idle(e, time.Now()) || !s.loads.ConfirmedIdle(e)[edge] {
			t.Error("the next report does not show that the requests have finished")
		}
	})
}
