package xds

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
)

// withUnserved returns a copy of s in which the endpoints at addrs have the given state and are not served.
func withUnserved(s registry.Service, state string, addrs ...string) registry.Service {
	out := registry.Service{Name: s.Name}
	for _, h := range s.Endpoints {
		for _, addr := range addrs {
			if h.Addr.String() == addr {
				h = new(*h)
				h.Served, h.State = false, state
			}
		}
		out.Endpoints = append(out.Endpoints, h)
	}
	return out
}

// When fewer than half of the endpoints are healthy, Envoy enters panic mode and also sends requests to unhealthy
// endpoints. Dead endpoints must not be in the assignment then.
func TestDeadEndpointsAreOmittedWhenFewerThanHalfOfAllEndpointsAreHealthy(t *testing.T) {
	const hostD = "10.0.0.4:80"
	all := service("web", hostA, hostB, hostC, hostD)
	for _, tt := range []struct {
		name string
		now  registry.Service
		want string
	}{
		{"one of four dies", withUnserved(all, registry.StateDead, hostA), hostA + " leaves, " + hostB + ", " + hostC + ", " + hostD},
		{"half die", withUnserved(all, registry.StateDead, hostA, hostB), hostA + " leaves, " + hostB + " leaves, " + hostC + ", " + hostD},
		{"most die", withUnserved(all, registry.StateDead, hostA, hostB, hostC), hostD},
		{"most hang", withUnserved(all, registry.StateHanging, hostA, hostB, hostC), hostD},
		{"most are unhealthy", withUnserved(all, registry.StateUnhealthy, hostA, hostB, hostC), hostD},
		{"all die", withUnserved(all, registry.StateDead, hostA, hostB, hostC, hostD), ""},
		{"half drain", withUnserved(all, registry.StateDraining, hostA, hostB), hostA + " leaves, " + hostB + " leaves, " + hostC + ", " + hostD},
		{"half are excluded", withUnserved(all, registry.StateHealthy, hostA, hostB), hostA + " leaves, " + hostB + " leaves, " + hostC + ", " + hostD},
		{"one dies, two drain", withUnserved(withUnserved(all, registry.StateDraining, hostA, hostB), registry.StateDead, hostC), hostA + " leaves, " + hostB + " leaves, " + hostD},
	} {
		t.Run(tt.name, func(t *testing.T) {
			web := "web: " + tt.want
			if tt.want == "" {
				web = "web:"
			}
			synctest.Test(t, func(t *testing.T) { // A REST client may poll long after the change.
				s := New(Options{})
				s.Update(settled(all))
				version := s.poll(t, "", "web: "+hostA+", "+hostB+", "+hostC+", "+hostD)
				s.Update(settled(tt.now))
				time.Sleep(resources.DefaultDepartureTimeout + 3*time.Second)
				s.poll(t, version, web)
			})
			onEachDepartureStream(t, func(t *testing.T, s *runningServer, open func() subscriber) {
				s.Update(settled(all))
				c, stalls := open(), open()
				for _, c := range []subscriber{c, stalls} {
					c.subscribe("web")
					c.ack(next(t, c, "1", "web: "+hostA+", "+hostB+", "+hostC+", "+hostD))
				}
				s.Update(settled(tt.now))
				next(t, c, "2", web)
				next(t, stalls, "2", web)
			})
		})
	}
}

// The share of healthy endpoints depends on which removals each client has acknowledged.
func TestDeadEndpointsAreOmittedOnlyForClientsThatWouldEnterPanicMode(t *testing.T) {
	onEachDepartureStream(t, func(t *testing.T, s *runningServer, open func() subscriber) {
		all := service("web", hostA, hostB, hostC)
		s.Update(settled(all))
		quick, slow := open(), open()
		for _, c := range []subscriber{quick, slow} {
			c.subscribe("web")
			c.ack(next(t, c, "1", "web: "+hostA+", "+hostB+", "+hostC))
		}
		first := withUnserved(all, registry.StateDead, hostA)
		s.Update(settled(first))
		quick.ack(next(t, quick, "2", "web: "+hostA+" leaves, "+hostB+", "+hostC))
		slow.nack(next(t, slow, "2", "web: "+hostA+" leaves, "+hostB+", "+hostC), "no")
		quick.ack(next(t, quick, "3", "web: "+hostB+", "+hostC))
		s.eventuallyAcked(t, "web", 1)

		s.Update(settled(withUnserved(first, registry.StateDead, hostB)))
		quick.ack(next(t, quick, "4", "web: "+hostB+" leaves, "+hostC))
		next(t, slow, "3", "web: "+hostC)
		quick.ack(next(t, quick, "5", "web: "+hostC))
	})
}

// eventuallyAcked waits until at least want clients have acknowledged the last version that they were sent.
func (s *runningServer) eventuallyAcked(t *testing.T, name string, want int) {
	t.Helper()
	// The sleep paces a bounded poll.
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		have := 0
		for _, c := range s.ledger.Clients() {
			if acked(name)(c) {
				have++
			}
		}
		if have >= want {
			return
		}
	}
	t.Fatalf("timed out waiting for %d clients to acknowledge their last response", want)
}
