package xds

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// refusalCounter counts refused requests by reason.
type refusalCounter struct {
	mu sync.Mutex
	by map[string]int
}

func (c *refusalCounter) add(reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.by == nil {
		c.by = make(map[string]int)
	}
	c.by[reason]++
}

func (c *refusalCounter) of(reason string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.by[reason]
}

func expectStreamError(t *testing.T, c subscriber, code codes.Code, words string) {
	t.Helper()
	if r, err := c.recv(); status.Code(err) != code || !strings.Contains(err.Error(), words) {
		t.Errorf("got %v, %v, want %s with %q", r.hosts, err, code, words)
	}
}

// A denied service is sent as an empty assignment.
func TestClientReceivesEndpointsOnlyForServicesThatItMayRead(t *testing.T) {
	allows := func(id, service string) bool { return id == "envoy-1" && service == "mine" }
	for name, open := range transports {
		t.Run(name, func(t *testing.T) {
			var refused refusalCounter
			s := start(t, Options{Policy: fixedPolicy(allows), Refused: refused.add})
			s.Update(settled(service("mine", hostA), service("theirs", hostB)))
			c := open(t, s.conn)
			c.subscribe("mine", "theirs")
			c.ack(next(t, c, "1", "mine: "+hostA, "theirs:"))
			client := s.eventually(t, "acknowledged", acked("theirs"))
			if client.Services[0].Denied != "" || client.Services[1].Denied != deniedByPolicy || refused.of(refusedPolicy) != 1 {
				t.Errorf("got client %+v and %d refusals, want only the second service denied and 1 refusal",
					client, refused.of(refusedPolicy))
			}
			all := open(t, s.conn)
			all.subscribe("*")
			next(t, all, "1", "mine: "+hostA) // A wildcard does not reveal the names of denied services.
		})
	}
}

// The server does not wait for an ACK from such a client either.
func TestServiceChangeIsNotSentToClientsWithoutReadPermission(t *testing.T) {
	allows := func(_, service string) bool { return service == "mine" }
	for name, open := range transports {
		t.Run(name, func(t *testing.T) {
			s := serve(t, New(Options{Policy: fixedPolicy(allows)}))
			s.Update(settled(service("mine", hostA), service("theirs", hostA, hostB)))
			c := open(t, s.conn)
			c.subscribe("mine", "theirs")
			c.ack(next(t, c, "1", "mine: "+hostA, "theirs:"))
			s.eventually(t, "acknowledged", acked("theirs"))
			s.Update(settled(service("mine", hostA), service("theirs", hostA)))
			s.awaitAckStatusIn(t, "theirs", hostB, "out 1/1")
			s.Update(settled(service("mine", hostA, hostC), service("theirs", hostA)))
			want := []string{"mine: " + hostA + ", " + hostC, "theirs:"}
			if _, delta := c.(*deltaClient); delta {
				want = want[:1]
			}
			next(t, c, "2", want...)
		})
	}
}

func TestOverlongResourceNameDoesNotAffectOtherSubscriptions(t *testing.T) {
	long := strings.Repeat("x", 5000)
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(service("mine", hostA)))
		c.subscribe("mine", long)
		c.ack(next(t, c, "1", "mine: "+hostA, long+":"))
		if client := s.eventually(t, "acknowledged", acked(long)); client.Services[1].Denied != deniedByLength {
			t.Errorf("the client is %+v, want the second name denied for its length", client)
		}
	})
}

func TestPollWithoutReadPermissionIsForbidden(t *testing.T) {
	s := New(Options{Policy: fixedPolicy(func(id, service string) bool { return id == "envoy-1" && service == "mine" })})
	s.Update(settled(service("mine", "10.0.0.1:80"), service("theirs", "10.0.0.2:80")))
	for body, want := range map[string]int{
		`{"node":{"id":"envoy-1"},"resource_names":["mine"]}`:          200,
		`{"node":{"id":"envoy-1"},"resource_names":["theirs"]}`:        403,
		`{"node":{"id":"envoy-1"},"resource_names":["mine","theirs"]}`: 403,
		`{"node":{"id":"envoy-2"},"resource_names":["mine"]}`:          403,
		`{"resource_names":["mine"]}`:                                  403,
	} {
		w := httptest.NewRecorder()
		s.ServeRESTv3(w, httptest.NewRequest(http.MethodPost, "/v3/discovery:endpoints", strings.NewReader(body)))
		if w.Code != want {
			t.Errorf("%s: status %d, want %d: %s", body, w.Code, want, w.Body)
		}
	}
	denied := 0
	for _, c := range s.ledger.Clients() {
		if slices.ContainsFunc(c.Services, func(p ledger.Progress) bool { return p.Denied == deniedByPolicy }) {
			denied++
		}
	}
	if denied != 4 || s.ServiceAcks("theirs").Clients() != 0 || s.ServiceAcks("mine").Clients() != 1 {
		t.Errorf("%d clients are listed as denied, want 4; %d and %d are waited for, want 0 and 1", denied, s.ServiceAcks("theirs").Clients(), s.ServiceAcks("mine").Clients())
	}
	w := httptest.NewRecorder()
	s.ServeRegistration(w, httptest.NewRequest(http.MethodGet, "/v1/registration/mine", nil), "mine")
	if w.Code != 403 {
		t.Errorf("registration: status %d, want 403", w.Code)
	}
}

func TestStreamIsRejectedAboveTheConfiguredNumberOfResourceNames(t *testing.T) {
	s := start(t, Options{MaxNames: 2})
	s.Update(settled())
	c := openADS(t, s.conn)
	c.subscribe("a", "b", "c")
	expectStreamError(t, c, codes.InvalidArgument, "at most 2 are allowed")
}

func TestSubscriptionLimitAppliesToClusterNamesEndingInAWildcard(t *testing.T) {
	s := start(t, Options{MaxNames: 2})
	s.Update(settled())
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	stream := openDeltaADSWith(ctx, t, s).stream
	for _, name := range []string{"a/*", "b/*", "c/*"} {
		must(t, stream.Send(&discoveryv3.DeltaDiscoveryRequest{
			Node: node, TypeUrl: routing.ClusterURL, ResourceNamesSubscribe: []string{name},
		}))
	}
	var err error
	for err == nil {
		_, err = stream.Recv()
	}
	if status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), "at most 2 are allowed") {
		t.Errorf("the stream ended with %v, want the limit of 2 names", err)
	}
}

func TestRepeatedNACKsAreNotAnswered(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(service("mine", "10.0.0.1:80")))
		c.subscribe("mine")
		first := next(t, c, "1", "mine: 10.0.0.1:80")
		for range 1000 {
			c.nack(first, "no")
		}
		other := openDeltaADS(t, s.conn)
		other.subscribe("mine")
		next(t, other, "1", "mine: 10.0.0.1:80") // Other clients are still served.
		s.Update(settled(service("mine", "10.0.0.2:80")))
		next(t, c, "2", "mine: 10.0.0.2:80") // Nonce 2 proves that nothing was sent in between.
	})
}

func TestConnectionWithoutAnHTTP2HandshakeIsClosed(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	s := newWithoutDepartures(Options{})
	ctx, stop := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- s.Serve(ctx, lis) }()
	t.Cleanup(func() { // This runs after the parallel subtests.
		stop()
		must(t, <-served)
	})
	for name, sent := range map[string]string{"nothing": "", "half a preface": "PRI * HTTP", "another protocol": "GET / HTTP/1.1\r\nHost: x\r\n\r\n"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			conn, err := net.Dial("tcp", lis.Addr().String())
			must(t, err)
			defer conn.Close()
			_, err = conn.Write([]byte(sent))
			must(t, err)
			must(t, conn.SetReadDeadline(time.Now().Add(4*handshakeTimeout)))
			if _, err := io.Copy(io.Discard, conn); err != nil && strings.Contains(err.Error(), "timeout") {
				t.Errorf("the connection is still open after %s, want it closed", 4*handshakeTimeout)
			}
		})
	}
}
