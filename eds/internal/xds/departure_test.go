package xds

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
)

// onEachDepartureStream runs a test over each stream of a server whose departure timeout is
// longer than the test may take, so that only an acknowledgement ends it.
func onEachDepartureStream(t *testing.T, test func(t *testing.T, s *runningServer, open func() subscriber)) {
	for name, open := range transports {
		t.Run(name, func(t *testing.T) {
			s := serve(t, newWithLongDepartures())
			test(t, s, func() subscriber { return open(t, s.conn) })
		})
	}
}

func newWithLongDepartures() *Server { return newServer(Options{}, 10*patience) }

// holdDeparturesOpen adds a client that acknowledges nothing, so that no departure of the service finishes until release.
//
// A test needs it to count the responses that follow the second step of a departure. If the departure finishes while the
// server is building that step, the server cannot tell yet what the response holds, and harmlessly sends it again.
func (s *Server) holdDeparturesOpen(t *testing.T, service string) (release func()) {
	t.Helper()
	c, ok := s.ledger.Open(ledger.TransportEDS, "peer", time.Now())
	if !ok {
		t.Fatal("the ledger has no room for another client")
	}
	c.Acks.Subscribe([]string{service})
	return func() {
		s.ledger.Close(c, false, time.Now())
		s.publisher.CheckDeparturesSoon()
	}
}

func TestDeregisteredEndpointIsRemovedOnceTheClientAcknowledgesItAsUnhealthy(t *testing.T) {
	onEachDepartureStream(t, func(t *testing.T, s *runningServer, open func() subscriber) {
		s.Update(settled(service("web", hostA, hostB)))
		c := open()
		c.subscribe("web")
		c.ack(next(t, c, "1", "web: "+hostA+", "+hostB))
		s.eventually(t, "the first response is acknowledged", acked("web"))
		s.Update(settled(service("web", hostB)))
		c.ack(next(t, c, "2", "web: "+hostA+" leaves, "+hostB))
		next(t, c, "3", "web: "+hostB)
	})
}

func TestEndpointThatReturnsDuringItsRemovalIsSentAsHealthyAgain(t *testing.T) {
	onEachDepartureStream(t, func(t *testing.T, s *runningServer, open func() subscriber) {
		s.Update(settled(service("web", hostA, hostB)))
		c := open()
		c.subscribe("web")
		c.ack(next(t, c, "1", "web: "+hostA+", "+hostB))
		s.eventually(t, "the first response is acknowledged", acked("web"))
		s.Update(settled(service("web", hostB)))
		r := next(t, c, "2", "web: "+hostA+" leaves, "+hostB)
		s.Update(settled(service("web", hostA, hostB)))
		c.ack(r)
		c.ack(next(t, c, "3", "web: "+hostA+", "+hostB))
		s.eventually(t, "the last response is acknowledged", acked("web"))
	})
}

func TestEndpointThatLeavesTwiceIsSentAsUnhealthyBothTimes(t *testing.T) {
	onEachDepartureStream(t, func(t *testing.T, s *runningServer, open func() subscriber) {
		s.Update(settled(service("web", hostA, hostB)))
		c := open()
		c.subscribe("web")
		c.ack(next(t, c, "1", "web: "+hostA+", "+hostB))
		s.eventually(t, "the first response is acknowledged", acked("web"))
		s.holdDeparturesOpen(t, "web")
		s.Update(settled(service("web", hostB)))
		c.ack(next(t, c, "2", "web: "+hostA+" leaves, "+hostB))
		c.ack(next(t, c, "3", "web: "+hostB))
		s.Update(settled(service("web", hostA, hostB)))
		c.ack(next(t, c, "4", "web: "+hostA+", "+hostB))
		s.Update(settled(service("web", hostB)))
		c.ack(next(t, c, "5", "web: "+hostA+" leaves, "+hostB))
		next(t, c, "6", "web: "+hostB)
	})
}

func TestEndpointRemovalFinishesOnlyAfterEverySubscriberAcknowledges(t *testing.T) {
	onEachDepartureStream(t, func(t *testing.T, s *runningServer, open func() subscriber) {
		s.Update(settled(service("web", hostA, hostB)))
		quick, slow := open(), open()
		for _, c := range []subscriber{quick, slow} {
			c.subscribe("web")
			c.ack(next(t, c, "1", "web: "+hostA+", "+hostB))
		}
		s.Update(settled(service("web", hostB)))
		quick.ack(next(t, quick, "2", "web: "+hostA+" leaves, "+hostB))
		last := next(t, slow, "2", "web: "+hostA+" leaves, "+hostB)
		quick.ack(next(t, quick, "3", "web: "+hostB)) // The quick client does not wait for the slow client.
		s.expectStillLeaving(t, "web", hostA+" leaves, "+hostB)
		release := s.holdDeparturesOpen(t, "web")
		slow.ack(last)
		removal := next(t, slow, "3", "web: "+hostB)
		release()
		slow.ack(removal)
		s.awaitAssignment(t, "web", hostB)
		ackStatus := func() ledger.AckStatus {
			return s.ledger.ServiceAcks("web").StatusAt(registrytest.Endpoint(hostA).Addr)
		}
		isRemovedEverywhere := func() bool {
			st := ackStatus()
			return st.Removed && st.Acked()
		}
		for deadline := time.Now().Add(patience); !isRemovedEverywhere() && time.Now().Before(deadline); {
			time.Sleep(time.Millisecond) // This paces the poll until the ledger has the removal and the last ACK.
		}
		if st := ackStatus(); !st.Removed || !st.Acked() {
			t.Errorf("after the last ACK, the status is %+v, want removed and acknowledged", st)
		}
		s.Update(settled(service("web", hostB, hostC)))
		next(t, quick, "4", "web: "+hostB+", "+hostC) // Nonce 4 proves that nothing was sent in between.
		next(t, slow, "4", "web: "+hostB+", "+hostC)
	})
}

func TestEndpointRemovalsInDifferentServicesAreIndependent(t *testing.T) {
	onEachDepartureStream(t, func(t *testing.T, s *runningServer, open func() subscriber) {
		s.Update(settled(service("api", hostC), service("web", hostA)))
		api, web := open(), open()
		api.subscribe("api")
		api.ack(next(t, api, "1", "api: "+hostC))
		web.subscribe("web")
		web.ack(next(t, web, "1", "web: "+hostA))
		s.Update(settled())
		last := next(t, web, "2", "web: "+hostA+" leaves")
		api.ack(next(t, api, "2", "api: "+hostC+" leaves"))
		next(t, api, "3", "api:")
		s.expectStillLeaving(t, "web", hostA+" leaves")
		web.ack(last)
		next(t, web, "3", "web:")
	})
}

func TestNACKDoesNotFinishAnEndpointRemoval(t *testing.T) {
	onEachDepartureStream(t, func(t *testing.T, s *runningServer, open func() subscriber) {
		s.Update(settled(service("web", hostA, hostB)))
		c := open()
		c.subscribe("web")
		c.ack(next(t, c, "1", "web: "+hostA+", "+hostB))
		s.eventually(t, "the first response is acknowledged", acked("web"))
		s.Update(settled(service("web", hostB)))
		c.nack(next(t, c, "2", "web: "+hostA+" leaves, "+hostB), "no")
		s.eventually(t, "rejected", func(c ledger.Client) bool { return c.NACK != nil })
		s.expectStillLeaving(t, "web", hostA+" leaves, "+hostB)
	})
}

func TestEndpointRemovalWaitsForANewlyConnectedClient(t *testing.T) {
	onEachDepartureStream(t, func(t *testing.T, s *runningServer, open func() subscriber) {
		s.Update(settled(service("web", hostA, hostB)))
		early, late := open(), open()
		early.subscribe("web")
		early.ack(next(t, early, "1", "web: "+hostA+", "+hostB))
		s.Update(settled(service("web", hostB)))
		unhealthy := next(t, early, "2", "web: "+hostA+" leaves, "+hostB)
		late.subscribe("web")
		last := next(t, late, "1", "web: "+hostA+" leaves, "+hostB)
		early.ack(unhealthy)
		s.expectStillLeaving(t, "web", hostA+" leaves, "+hostB)
		late.ack(last)
		next(t, early, "3", "web: "+hostB)
		next(t, late, "2", "web: "+hostB)
	})
}

// expectStillLeaving fails the test if a leaving endpoint is removed before every client has acknowledged it as
// unhealthy.
func (s *Server) expectStillLeaving(t *testing.T, name, want string) {
	t.Helper()
	time.Sleep(10 * ackDebounce) // The assignment must not change while an acknowledgement is missing.
	if got := s.lines(name); got != want {
		t.Fatalf("with a client that has not acknowledged, the assignment is %q, want %q", got, want)
	}
}

// awaitAssignment waits until the assignment is want.
func (s *Server) awaitAssignment(t *testing.T, name, want string) {
	t.Helper()
	// The sleep paces a bounded poll.
	for deadline := time.Now().Add(patience); s.lines(name) != want; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the assignment is %q, want %q", s.lines(name), want)
		}
	}
}

// lines returns the endpoints that a client would receive if it had acknowledged nothing.
func (s *Server) lines(name string) string {
	w := resources.NewWatcher(&ledger.Acks{})
	w.Names = resources.NamesOf([]string{name})
	defer s.cache.RemoveWatcher(w)
	s.cache.Watch(w, resources.WatchRequest{Add: []string{name}}, func() {})
	var lines []string
	for _, h := range s.cache.Collect(w, true).Assignments[0].Endpoints {
		line := h.Addr.String()
		if h.Leaving {
			line += " leaves"
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, ", ")
}

// newWithStalledClient returns a server with one client that subscribes to web and never sends an ACK.
func newWithStalledClient() *Server {
	s := New(Options{})
	c, _ := s.ledger.Open(ledger.TransportEDS, "peer", time.Now())
	c.Acks.Subscribe([]string{"web"})
	return s
}

// expectAssignment compares the assignment of web with want.
func (s *Server) expectAssignment(t *testing.T, when, want string) {
	t.Helper()
	synctest.Wait()
	if got := s.lines("web"); got != want {
		t.Errorf("%s: the assignment is %q, want %q", when, got, want)
	}
}

func TestEndpointRemovalDoesNotWaitForAClientThatDisconnectsOrUnsubscribes(t *testing.T) {
	for name, open := range transports {
		for how, end := range map[string]func(t *testing.T, c subscriber, last reply, hangUp func()){
			"disconnects":  func(_ *testing.T, _ subscriber, _ reply, hangUp func()) { hangUp() },
			"unsubscribes": func(_ *testing.T, c subscriber, last reply, _ func()) { switchService(c, last) },
		} {
			t.Run(name+" "+how, func(t *testing.T) {
				s := serve(t, newWithLongDepartures())
				s.Update(settled(service("web", hostA, hostB)))
				stays := open(t, s.conn)
				stays.subscribe("web")
				stays.ack(next(t, stays, "1", "web: "+hostA+", "+hostB))
				leaver, hangUp := s.openOnNewConn(t, open)
				leaver.subscribe("web")
				leaver.ack(next(t, leaver, "1", "web: "+hostA+", "+hostB))
				s.Update(settled(service("web", hostB)))
				stays.ack(next(t, stays, "2", "web: "+hostA+" leaves, "+hostB))
				last := next(t, leaver, "2", "web: "+hostA+" leaves, "+hostB)
				s.expectStillLeaving(t, "web", hostA+" leaves, "+hostB)
				end(t, leaver, last, hangUp)
				next(t, stays, "3", "web: "+hostB)
			})
		}
	}
}

// switchService subscribes to another service instead of web, without acknowledging last.
func switchService(c subscriber, last reply) {
	switch c := c.(type) {
	case *sotwClient:
		c.send(&discoveryv3.DiscoveryRequest{ResourceNames: []string{"api"}, VersionInfo: c.last.version, ResponseNonce: last.nonce})
	case *deltaClient:
		c.send(&discoveryv3.DeltaDiscoveryRequest{ResourceNamesSubscribe: []string{"api"}, ResourceNamesUnsubscribe: []string{"web"}})
	}
}

// openOnNewConn opens a stream on a new connection, and returns a function that closes the connection.
func (s *runningServer) openOnNewConn(t *testing.T, open func(*testing.T, *grpc.ClientConn) subscriber) (subscriber, func()) {
	conn, err := grpc.NewClient(s.conn.Target(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return open(t, conn), func() { must(t, conn.Close()) }
}
