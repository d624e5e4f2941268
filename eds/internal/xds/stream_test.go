package xds

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

func TestStreamGetsNoResponseUntilGossipSettles(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(unsettled(service("web", hostA)))
		c.subscribe("web", "nobody")
		s.eventually(t, "subscribed", subscribed("nobody", "web"))
		s.Update(unsettled(service("web", hostA, hostB)))
		s.Update(settled(service("web", hostA, hostB, hostC)))
		next(t, c, "1", "nobody:", "web: "+hostA+", "+hostB+", "+hostC)
	})
}

func TestEndpointsArePushedOnlyWhenTheyChange(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(service("web", hostA)))
		c.subscribe("web")
		c.ack(next(t, c, "1", "web: "+hostA))
		s.eventually(t, "acknowledged", acked("web"))
		s.Update(settled(service("web", hostA)))
		s.Update(settled(service("other", hostC), service("web", hostA)))
		s.Update(settled(service("web", hostA, hostB)))
		c.ack(next(t, c, "2", "web: "+hostA+", "+hostB))
		s.Update(settled())
		c.ack(next(t, c, "3", "web:"))
		s.Update(settled(service("web")))
		s.Update(settled(service("web", hostC)))
		next(t, c, "4", "web: "+hostC)
	})
}

func TestDropPercentageChangeIsPushedEvenIfEndpointsAreUnchanged(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(service("web", hostA)))
		c.subscribe("web")
		c.ack(next(t, c, "1", "web: "+hostA))
		s.eventually(t, "acknowledged", acked("web"))
		dropping := service("web", hostA)
		dropping.Split = &registry.Split{Dropped: 5_000}
		s.Update(settled(dropping))
		c.ack(next(t, c, "2", "web: "+hostA))
		s.Update(settled())
		c.ack(next(t, c, "3", "web:"))
	})
}

func TestUnknownServiceIsSentWithoutEndpointsUntilItIsRegistered(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled())
		c.subscribe("web")
		c.ack(next(t, c, "1", "web:"))
		s.Update(settled(service("web", hostA)))
		next(t, c, "2", "web: "+hostA)
	})
}

// If a response omits a service or lists it in removed_resources, Envoy (1.36 and 1.40) acknowledges the response but
// keeps sending requests to the old endpoints.
func TestRemovedOrEmptyServiceIsSentAsAnEmptyAssignment(t *testing.T) {
	for how, after := range map[string]*registry.Snapshot{
		"without endpoints": settled(service("web"), service("api", hostC)), "vanished": settled(service("api", hostC)),
	} {
		t.Run(how, func(t *testing.T) {
			onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
				s.Update(settled(service("web", hostA, hostB), service("api", hostC)))
				c.subscribe("web")
				c.ack(next(t, c, "1", "web: "+hostA+", "+hostB))
				version := s.poll(t, "", "web: "+hostA+", "+hostB)
				s.Update(after)
				c.ack(next(t, c, "2", "web:")) // recv fails the test on removed_resources.
				s.poll(t, version, "web:")
			})
		})
	}
}

func TestNACKIsNotAnsweredWithTheSameContent(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(service("web", hostA)))
		c.subscribe("web")
		first := next(t, c, "1", "web: "+hostA)
		c.nack(first, "no such port")
		client := s.eventually(t, "rejected", func(c ledger.Client) bool { return c.NACK != nil })
		if client.NACK.Detail != "no such port" || client.NACK.Version != first.version || client.NACK.At.IsZero() {
			t.Errorf("the NACK is %+v, want the client's reason, the rejected version and a time", client.NACK)
		}
		if client.Services[0].Acked != "" || client.Services[0].AckedSeq != 0 {
			t.Errorf("the progress after a NACK is %+v, want nothing acknowledged", client.Services[0])
		}
		c.nack(first, "no such port")
		s.Update(settled(service("web", hostA)))
		s.Update(settled(service("web", hostB)))
		c.ack(next(t, c, "2", "web: "+hostB))
		s.eventually(t, "acknowledged", acked("web"))
	})
}

func TestSlowStreamSkipsToTheLatestVersionWithoutDelayingOtherStreams(t *testing.T) {
	t.Parallel()
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(largeService(1_500, 1), service("web", hostA)))
		c.subscribe("crowd") // This client does not read, and the assignment exceeds its flow control window.
		s.eventually(t, "sent", func(c ledger.Client) bool { return len(c.Services) == 1 && c.Services[0].Sent != "" })
		quick := openEDS(t, s.conn) // Both streams share one connection.
		quick.subscribe("web")
		quick.ack(next(t, quick, "1", "web: "+hostA))
		for i := range 5 {
			addr := fmt.Sprintf("10.0.0.1:%d", i+100)
			s.Update(settled(largeService(1_500, uint32(i+2)), service("web", addr)))
			quick.ack(next(t, quick, fmt.Sprint(i+2), "web: "+addr))
		}
		s.Update(settled(service("crowd", hostC)))
		r, err := c.recv()
		must(t, err)
		if n := len(r.hosts["crowd"]); n != 1_500 {
			t.Fatalf("the blocked response has %d endpoints, want 1500", n)
		}
		c.ack(r)
		next(t, c, "2", "crowd: "+hostC)
	})
}

func TestStateOfTheWorldResponseContainsEverySubscribedService(t *testing.T) {
	s := start(t, Options{})
	c := openEDS(t, s.conn)
	s.Update(settled(service("api", hostA), service("web", hostB)))
	c.subscribe("web", "api")
	c.ack(next(t, c, "1", "api: "+hostA, "web: "+hostB))
	s.eventually(t, "acknowledged", acked("api"))
	s.Update(settled(service("api", hostC), service("web", hostB)))
	c.ack(next(t, c, "2", "api: "+hostC, "web: "+hostB))
	c.subscribe("web", "api", "more")
	c.ack(next(t, c, "3", "api: "+hostC, "more:", "web: "+hostB))
	c.subscribe("web")
	c.ack(next(t, c, "4", "web: "+hostB))
	s.eventually(t, "subscribed only to web", subscribed("web"))
	s.Update(settled(service("api", hostA), service("web", hostB)))
	s.Update(settled(service("web", hostA)))
	next(t, c, "5", "web: "+hostA)
}

func TestDeltaSendsOnlyChangedOrNewlySubscribedServices(t *testing.T) {
	s := start(t, Options{})
	c := openDeltaADS(t, s.conn)
	s.Update(settled(service("api", hostA), service("web", hostB)))
	c.subscribe("web", "api")
	c.ack(next(t, c, "1", "api: "+hostA, "web: "+hostB))
	s.eventually(t, "acknowledged", acked("api"))
	s.Update(settled(service("api", hostC), service("web", hostB)))
	c.ack(next(t, c, "2", "api: "+hostC))
	c.subscribe("more")
	c.ack(next(t, c, "3", "more:"))
	c.subscribe("web") // A client that subscribes again may have dropped the resource.
	c.ack(next(t, c, "4", "web: "+hostB))
	c.send(&discoveryv3.DeltaDiscoveryRequest{ResourceNamesUnsubscribe: []string{"api"}})
	s.eventually(t, "unsubscribed", subscribed("more", "web"))
	s.Update(settled(service("api", hostA), service("web", hostA)))
	next(t, c, "5", "web: "+hostA)
}

func TestReconnectingDeltaClientReceivesOnlyOutdatedServices(t *testing.T) {
	for _, when := range []string{"before it settled", "after it settled"} {
		t.Run(when, func(t *testing.T) {
			first := start(t, Options{})
			c := openDeltaEDS(t, first.conn)
			first.Update(settled(service("api", hostA), service("web", hostB)))
			c.subscribe("api", "nobody", "web")
			versions := map[string]string{}
			for _, item := range next(t, c, "1", "api: "+hostA, "nobody:", "web: "+hostB).items {
				name, version, _ := strings.Cut(item, "@")
				versions[name] = version
			}
			versions["api"] = "of long ago"

			second := start(t, Options{})
			if when == "after it settled" {
				second.Update(settled(service("api", hostA), service("web", hostB)))
			}
			c = openDeltaEDS(t, second.conn)
			c.send(&discoveryv3.DeltaDiscoveryRequest{
				Node: node, ResourceNamesSubscribe: []string{"api", "nobody", "web"}, InitialResourceVersions: versions,
			})
			second.eventually(t, "subscribed", subscribed("api", "nobody", "web"))
			second.Update(settled(service("api", hostA), service("web", hostB)))
			c.ack(next(t, c, "1", "api: "+hostA))
			client := second.eventually(t, "acknowledged", acked("api"))
			for _, s := range client.Services {
				if s.AckedSeq != second.cache.Seq() || s.Acked != s.Sent {
					t.Errorf("the progress is %+v, want the current version acknowledged", s)
				}
			}
		})
	}
}

func TestWildcardEDSSubscriptionReceivesAllServices(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled())
		c.subscribe("*")
		c.ack(next(t, c, "1"))
		s.Update(settled(service("api", hostA)))
		c.ack(next(t, c, "2", "api: "+hostA))
		s.Update(settled())
		c.ack(next(t, c, "3", "api:"))
		s.Update(settled(service("web"))) // The service exists but has no endpoints.
		next(t, c, "4", "web:")
	})
}

func TestUnsubscribedResourceIsResentIfAWildcardSubscriptionStillCoversIt(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("api", hostA)))
	c := openDeltaEDS(t, s.conn)
	c.subscribe("*", "api")
	c.ack(next(t, c, "1", "api: "+hostA))
	c.send(&discoveryv3.DeltaDiscoveryRequest{ResourceNamesUnsubscribe: []string{"api"}})
	c.ack(next(t, c, "2", "api: "+hostA))
	s.eventually(t, "acknowledged", acked("api"))
	c.send(&discoveryv3.DeltaDiscoveryRequest{ResourceNamesUnsubscribe: []string{"*"}, ResourceNamesSubscribe: []string{"web"}})
	c.ack(next(t, c, "3", "web:"))
	s.Update(settled(service("api", hostB), service("web", hostB)))
	next(t, c, "4", "web: "+hostB)
}

func TestRequestForAnUnsupportedTypeDoesNotInterruptEndpointUpdates(t *testing.T) {
	const secrets = "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret"
	s := start(t, Options{})
	s.Update(settled(service("web", hostA)))

	sotw := openADS(t, s.conn)
	must(t, sotw.stream.Send(&discoveryv3.DiscoveryRequest{Node: node, TypeUrl: secrets}))
	sotw.subscribe("web")
	sotw.ack(next(t, sotw, "1", "web: "+hostA))

	delta := openDeltaADS(t, s.conn)
	must(t, delta.stream.Send(&discoveryv3.DeltaDiscoveryRequest{Node: node, TypeUrl: secrets}))
	delta.subscribe("web")
	delta.ack(next(t, delta, "1", "web: "+hostA))

	s.Update(settled(service("web", hostB)))
	next(t, sotw, "2", "web: "+hostB)
	next(t, delta, "2", "web: "+hostB)
}

// The server limits the number and size of resource names, the number of resource types and the number of clients.
func TestStreamThatExceedsASubscriptionLimitIsRejected(t *testing.T) {
	many := make([]string, DefaultMaxNames+1)
	for i := range many {
		many[i] = fmt.Sprint("service-", i)
	}
	cases := map[string]func(c subscriber){
		"names":      func(c subscriber) { c.subscribe(many...) },
		"long names": func(c subscriber) { c.subscribe(strings.Repeat("x", DefaultMaxNameBytes+1)) },
	}
	for name, send := range cases {
		t.Run(name, func(t *testing.T) {
			onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
				send(c)
				if _, err := c.recv(); status.Code(err) != codes.InvalidArgument {
					t.Errorf("the stream ended with %v, want InvalidArgument", err)
				}
			})
		})
	}
	t.Run("types", func(t *testing.T) {
		s := start(t, Options{})
		c := openADS(t, s.conn)
		for i := range maxUnservedTypes + 1 {
			must(t, c.stream.Send(&discoveryv3.DiscoveryRequest{TypeUrl: fmt.Sprint("type-", i)}))
		}
		if _, err := c.recv(); status.Code(err) != codes.InvalidArgument {
			t.Errorf("the stream ended with %v, want InvalidArgument", err)
		}
	})
	t.Run("clients", func(t *testing.T) {
		s := start(t, Options{MaxClients: 1})
		s.Update(settled())
		first := openEDS(t, s.conn)
		first.subscribe("web")
		next(t, first, "1", "web:")
		if _, err := openDeltaADS(t, s.conn).recv(); status.Code(err) != codes.ResourceExhausted {
			t.Errorf("the second stream ended with %v, want ResourceExhausted", err)
		}
	})
}

func TestClosedStreamIsRemovedFromTheClientListAndTheCache(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("web", hostA)))
	ctx, cancel := context.WithCancel(t.Context())
	stream, err := discoveryv3.NewAggregatedDiscoveryServiceClient(s.conn).DeltaAggregatedResources(ctx)
	must(t, err)
	c := &deltaClient{t: t, stream: stream}
	c.subscribe("web", "nobody", "*")
	next(t, c, "1", "nobody:", "web: "+hostA)
	cancel()
	// The sleep paces a bounded poll.
	for deadline := time.Now().Add(patience); len(s.ledger.Clients()) > 0; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for the client to be removed")
		}
	}
	if names, interests := s.cache.Size(); names != 1 || interests > 0 {
		t.Errorf("the cache has %d names and %d subscriptions, want 1 and 0", names, interests)
	}
}

func TestClientListShowsIdentityAndSentAndAcknowledgedVersions(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(service("web", hostA)))
		c.subscribe("web")
		r := next(t, c, "1", "web: "+hostA)
		got := s.ledger.Clients()[0]
		if got.Node != "envoy-1" || got.Transport == "" || !strings.HasPrefix(got.Peer, "127.0.0.1:") ||
			got.Connected.IsZero() || got.Seen.Before(got.Connected) {
			t.Errorf("the client is %+v, want envoy-1 with its transport, address and times", got)
		}
		if sv := got.Services[0]; sv.Sent != r.version || sv.Acked != "" || sv.AckedSeq != 0 {
			t.Errorf("the progress before the ACK is %+v, want the version sent but not acknowledged", sv)
		}
		c.ack(r)
		got = s.eventually(t, "acknowledged", acked("web"))
		if sv := got.Services[0]; sv.Acked != r.version || sv.AckedSeq != s.cache.Seq() {
			t.Errorf("the progress after the ACK is %+v, want the version acknowledged", sv)
		}
	})
}

func TestConnectsDisconnectsAndNACKsAreLoggedWithTheNodeID(t *testing.T) {
	for name, open := range transports {
		t.Run(name, func(t *testing.T) {
			var log lines
			s := start(t, Options{Logger: log.logger()})
			logs := func(n int, parts ...string) {
				t.Helper()
				// The sleep paces a bounded poll.
				for deadline := time.Now().Add(patience); len(log.with(parts...)) < n && time.Now().Before(deadline); time.Sleep(time.Millisecond) {
				}
				if got := log.with(parts...); len(got) != n {
					t.Errorf("%d lines with %q, want %d: %q", len(got), parts, n, got)
				}
			}
			c, hangUp := s.openOnNewConn(t, open)
			s.Update(settled(service("web", hostA)))
			c.subscribe("web")
			first := next(t, c, "1", "web: "+hostA)
			for range 3 {
				c.nack(first, "bad weather")
			}
			s.Update(settled(service("web", hostB)))
			c.ack(next(t, c, "2", "web: "+hostB))
			logs(1, "level=DEBUG", "discovery request", "says=subscribe")
			logs(2, "level=DEBUG", "discovery request", "says=nack")
			logs(1, "level=DEBUG", "discovery request", "says=ack", "version=", "web")
			logs(1, "level=INFO", "client connected", "node=envoy-1", "transport="+name, "web")
			logs(1, "level=WARN", "client rejected a response", "node=envoy-1", "transport="+name, "web", `reason="bad weather"`)
			hangUp()
			logs(1, "level=INFO", "client disconnected", "node=envoy-1", "transport="+name)
			logs(2, "level=INFO")
		})
	}
}
