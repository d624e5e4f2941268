package xds

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	statusv1 "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// sent is a response with clusters, routes or listeners.
type sent struct {
	typeURL, nonce, version, names string
	hosts                          []string // of the routes
}

// read notes a resource.
func (s *sent) read(t *testing.T, any *anypb.Any) {
	m, err := any.UnmarshalNew()
	must(t, err)
	s.names = strings.TrimSpace(s.names + " " + m.(interface{ GetName() string }).GetName())
	if routes, ok := m.(*routev3.RouteConfiguration); ok {
		for _, h := range routes.GetVirtualHosts() {
			s.hosts = append(s.hosts, h.GetDomains()...)
		}
	}
}

// router is a client of an aggregated stream that asks for them.
type router interface {
	// ask asks for names of a type, without any for all.
	ask(typeURL string, names ...string)
	answer(s sent, refusal string)
	receive() sent
}

// onEachRouter runs a test over both aggregated streams.
func onEachRouter(t *testing.T, opts Options, test func(t *testing.T, s *runningServer, open func() router)) {
	for name, open := range map[string]func(*testing.T, *grpc.ClientConn) router{
		"ads":       func(t *testing.T, conn *grpc.ClientConn) router { return sotwRouter{openADS(t, conn)} },
		"delta-ads": func(t *testing.T, conn *grpc.ClientConn) router { return deltaRouter{openDeltaADS(t, conn)} },
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t, opts)
			test(t, s, func() router { return open(t, s.conn) })
		})
	}
}

// listening is an Envoy that asks for a listener.
var listening = func() *corev3.Node {
	metadata, err := structpb.NewStruct(map[string]any{"else": "x", "rollcall": map[string]any{"listen": []any{"127.0.0.1:10000", "no address"}}})
	if err != nil {
		panic(err)
	}
	return &corev3.Node{Id: "envoy-1", Metadata: metadata}
}()

type sotwRouter struct{ *sotwClient }

func (r sotwRouter) ask(typeURL string, names ...string) {
	must(r.t, r.stream.Send(&discoveryv3.DiscoveryRequest{Node: listening, TypeUrl: typeURL, ResourceNames: names}))
}

func (r sotwRouter) answer(s sent, refusal string) {
	req := &discoveryv3.DiscoveryRequest{TypeUrl: s.typeURL, ResponseNonce: s.nonce, VersionInfo: s.version}
	if s.typeURL == routing.RoutesURL {
		req.ResourceNames = []string{routing.RoutesName}
	}
	if refusal != "" {
		req.ErrorDetail, req.VersionInfo = &statusv1.Status{Message: refusal}, "the one before"
	}
	must(r.t, r.stream.Send(req))
}

func (r sotwRouter) receive() sent {
	resp, err := r.stream.Recv()
	must(r.t, err)
	s := sent{typeURL: resp.GetTypeUrl(), nonce: resp.GetNonce(), version: resp.GetVersionInfo()}
	for _, res := range resp.GetResources() {
		s.read(r.t, res)
	}
	return s
}

type deltaRouter struct{ *deltaClient }

func (r deltaRouter) ask(typeURL string, names ...string) {
	must(r.t, r.stream.Send(&discoveryv3.DeltaDiscoveryRequest{Node: listening, TypeUrl: typeURL, ResourceNamesSubscribe: names}))
}

func (r deltaRouter) answer(s sent, refusal string) {
	req := &discoveryv3.DeltaDiscoveryRequest{TypeUrl: s.typeURL, ResponseNonce: s.nonce}
	if refusal != "" {
		req.ErrorDetail = &statusv1.Status{Message: refusal}
	}
	must(r.t, r.stream.Send(req))
}

func (r deltaRouter) receive() sent {
	resp, err := r.stream.Recv()
	must(r.t, err)
	s := sent{typeURL: resp.GetTypeUrl(), nonce: resp.GetNonce(), version: resp.GetSystemVersionInfo()}
	for _, res := range resp.GetResources() {
		s.read(r.t, res.GetResource())
	}
	for _, name := range resp.GetRemovedResources() {
		s.names = strings.TrimSpace(s.names + " -" + name)
	}
	return s
}

// expectResponse receives a response and checks its type and resource names.
func expectResponse(t *testing.T, r router, typeURL, names string) sent {
	t.Helper()
	got := make(chan sent, 1)
	go func() { got <- r.receive() }()
	select {
	case s := <-got:
		if s.typeURL != typeURL || s.names != names {
			t.Fatalf("received %q of %s, want %q of %s", s.names, s.typeURL, names, typeURL)
		}
		return s
	case <-time.After(patience):
		t.Fatalf("no response, want %q of %s", names, typeURL)
		return sent{}
	}
}

func TestClustersListenersAndRoutesAreSent(t *testing.T) {
	onEachRouter(t, Options{}, func(t *testing.T, s *runningServer, open func() router) {
		s.Update(unsettled(service("shop", hostA)))
		c := open()
		c.ask(routing.ClusterURL)
		s.Update(settled()) // an answer to what came before would have a cluster
		c.answer(expectResponse(t, c, routing.ClusterURL, ""), "")
		c.ask(routing.ListenerURL)
		c.answer(expectResponse(t, c, routing.ListenerURL, "127.0.0.1:10000"), "")
		c.ask(routing.RoutesURL, routing.RoutesName)
		c.answer(expectResponse(t, c, routing.RoutesURL, routing.RoutesName), "")
		s.Update(settled(service("shop", hostA)))
		c.answer(expectResponse(t, c, routing.ClusterURL, "shop"), "")
		c.answer(expectResponse(t, c, routing.RoutesURL, routing.RoutesName), "")
	})
}

func TestRoutesWaitForTheirClusters(t *testing.T) {
	onEachRouter(t, Options{}, func(t *testing.T, s *runningServer, open func() router) {
		s.Update(settled(service("cart", hostA)))
		c := open()
		c.ask(routing.ClusterURL)
		c.answer(expectResponse(t, c, routing.ClusterURL, "cart"), "")
		c.ask(routing.RoutesURL, routing.RoutesName)
		c.answer(expectResponse(t, c, routing.RoutesURL, routing.RoutesName), "")
		s.Update(settled(service("cart", hostA), service("shop", hostA)))
		clusters := c.receive()
		began := time.Now()
		answered := time.AfterFunc(100*time.Millisecond, func() { c.answer(clusters, "") })
		c.answer(expectResponse(t, c, routing.RoutesURL, routing.RoutesName), "")
		if answered.Stop() || time.Since(began) > maxRouteDelay {
			t.Errorf("routes were sent after %s, not with the answer to their clusters", time.Since(began))
		}
	})
}

func TestClientThatAsksForAllClustersIsListedSo(t *testing.T) {
	onEachRouter(t, Options{}, func(t *testing.T, s *runningServer, open func() router) {
		s.Update(settled(service("shop", hostA)))
		open().ask(routing.ClusterURL, "shop")
		s.eventually(t, "it asks by name", func(c ledger.Client) bool { return len(c.Kinds) == 1 && !c.All })
	})
	onEachRouter(t, Options{}, func(t *testing.T, s *runningServer, open func() router) {
		s.Update(settled(service("shop", hostA)))
		open().ask(routing.ClusterURL)
		s.eventually(t, "it asks for all", func(c ledger.Client) bool { return c.All })
	})
}

// An Envoy takes or rejects all virtual hosts together.
func TestRejectedRouteKeepsNoOtherBack(t *testing.T) {
	onEachRouter(t, Options{}, func(t *testing.T, s *runningServer, open func() router) {
		s.Update(settled(service("bad", hostA), service("cart", hostA)))
		c := open()
		c.ask(routing.RoutesURL, routing.RoutesName)
		hosts := func(want ...string) {
			t.Helper()
			for {
				got := expectResponse(t, c, routing.RoutesURL, routing.RoutesName)
				if slices.Contains(got.hosts, "bad") {
					c.answer(got, "what is bad?")
					continue
				}
				if c.answer(got, ""); slices.Equal(got.hosts, want) {
					return
				}
			}
		}
		hosts("cart")
		s.Update(settled(service("bad", hostA), service("cart", hostA), service("shop", hostA)))
		hosts("cart", "shop")
		list := s.eventually(t, "what it rejects is listed", func(c ledger.Client) bool {
			return len(c.Kinds) == 1 && slices.Equal(c.Kinds[0].Refused, []string{"bad"}) && c.Kinds[0].Sent == c.Kinds[0].Acked
		})
		if list.Kinds[0].Reason != "what is bad?" || list.Kinds[0].Name != "routes" {
			t.Errorf("listed as %+v", list.Kinds[0])
		}
	})
}

func TestRoutesDoNotWaitForEver(t *testing.T) {
	t.Parallel()
	onEachRouter(t, Options{}, func(t *testing.T, s *runningServer, open func() router) {
		s.Update(settled())
		c := open()
		c.ask(routing.ClusterURL)
		c.answer(expectResponse(t, c, routing.ClusterURL, ""), "")
		c.ask(routing.RoutesURL, routing.RoutesName)
		c.answer(expectResponse(t, c, routing.RoutesURL, routing.RoutesName), "")
		s.Update(settled(service("shop", hostA)))
		expectResponse(t, c, routing.ClusterURL, "shop")
		expectResponse(t, c, routing.RoutesURL, routing.RoutesName)
		c.ask(routing.RoutesURL, routing.RoutesName) // before it has answered
		c.ask(routing.ListenerURL)
		for again := c.receive(); again.typeURL != routing.ListenerURL; again = c.receive() {
			if !slices.Contains(again.hosts, "shop") {
				t.Errorf("the route was taken back: %q", again.hosts)
			}
		}
	})
}

func TestRejectedClustersAreNotRepeated(t *testing.T) {
	onEachRouter(t, Options{}, func(t *testing.T, s *runningServer, open func() router) {
		s.Update(settled(service("bad", hostA)))
		c := open()
		c.ask(routing.ClusterURL)
		c.answer(expectResponse(t, c, routing.ClusterURL, "bad"), "no such thing")
		c.ask(routing.ListenerURL) // the next response is to this
		expectResponse(t, c, routing.ListenerURL, "127.0.0.1:10000")
	})
}

func TestClusterOfAnUnknownServiceIsSentToAClientThatNamesIt(t *testing.T) {
	onEachRouter(t, Options{}, func(t *testing.T, s *runningServer, open func() router) {
		s.Update(settled(service("shop", hostA)))
		c := open()
		c.ask(routing.ClusterURL, "later")
		c.answer(expectResponse(t, c, routing.ClusterURL, "later"), "")
	})
}

// A server that starts may know less than its clients for a while.
func TestClientThatKnowsMoreServicesIsNotAnswered(t *testing.T) {
	const priors = 500 * time.Millisecond
	began := time.Now()
	s := start(t, Options{PriorsEnd: func() time.Time { return began.Add(priors) }})
	s.Update(settled(service("a", hostA)))
	versions := map[string]string{"a": "1-1-0000000000000000", "b": "1-1-0000000000000000"}
	delta := deltaRouter{openDeltaADS(t, s.conn)}
	must(t, delta.stream.Send(&discoveryv3.DeltaDiscoveryRequest{Node: node, TypeUrl: routing.ClusterURL, InitialResourceVersions: versions}))
	sotw := sotwRouter{openADS(t, s.conn)}
	must(t, sotw.stream.Send(&discoveryv3.DiscoveryRequest{Node: node, TypeUrl: routing.ClusterURL, VersionInfo: "1-2-0000000000000000"}))
	expectResponse(t, delta, routing.ClusterURL, "a -b")
	expectResponse(t, sotw, routing.ClusterURL, "a")
	if took := time.Since(began); took < priors {
		t.Errorf("answered after %s, want %s at least", took, priors)
	}
}

func TestClientThatReconnectsIsSentWhatItLacks(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("a", hostA), service("b", hostB)))
	first := deltaRouter{openDeltaADS(t, s.conn)}
	first.ask(routing.ClusterURL)
	expectResponse(t, first, routing.ClusterURL, "a b")
	versions := make(map[string]string)
	for _, r := range s.feed.currentTable().Clusters.Resources {
		versions[r.Name] = r.Version
	}
	again := deltaRouter{openDeltaADS(t, s.conn)}
	must(t, again.stream.Send(&discoveryv3.DeltaDiscoveryRequest{Node: node, TypeUrl: routing.ClusterURL, InitialResourceVersions: versions}))
	again.ask(routing.RoutesURL, routing.RoutesName)
	expectResponse(t, again, routing.RoutesURL, routing.RoutesName) // and no clusters before
	s.Update(settled(service("a", hostA), service("b", hostB), service("c", hostC)))
	expectResponse(t, again, routing.ClusterURL, "c")
}

// Envoy 1.40.0 says of some responses only with its next ACK that it has rejected them.
func TestErrorOfAnOlderResponseRejectsNoLaterOne(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("a", hostA)))
	c := sotwRouter{openADS(t, s.conn)}
	c.ask(routing.ClusterURL)
	got := expectResponse(t, c, routing.ClusterURL, "a")
	must(t, c.stream.Send(&discoveryv3.DiscoveryRequest{
		TypeUrl: got.typeURL, ResponseNonce: got.nonce, VersionInfo: got.version, ErrorDetail: &statusv1.Status{Message: "cluster b was bad"},
	}))
	s.Update(settled(service("a", hostA), service("c", hostA)))
	expectResponse(t, c, routing.ClusterURL, "a c")
	if k := s.ledger.Clients()[0]; k.NACK != nil {
		t.Errorf("it counts as a rejection: %+v", k.NACK)
	}
}

func TestInvalidListenerIsLogged(t *testing.T) {
	var log lines
	s := start(t, Options{Logger: log.logger()})
	s.Update(settled())
	c := sotwRouter{openADS(t, s.conn)}
	c.ask(routing.ListenerURL)
	c.answer(expectResponse(t, c, routing.ListenerURL, "127.0.0.1:10000"), "")
	c.ask(routing.ClusterURL)
	expectResponse(t, c, routing.ClusterURL, "")
	if found := log.with("client requested an invalid listener", "no address"); len(found) != 1 {
		t.Errorf("logged %q", found)
	}
}

func TestClientThatAsksForManyClustersDelaysNoOther(t *testing.T) {
	going, made := make(chan struct{}), make(chan struct{})
	var begun atomic.Bool // they are made once
	onEachRouter(t, Options{Policy: always(func(_, service string) bool {
		if service == "many" && begun.CompareAndSwap(false, true) {
			going <- struct{}{}
			<-made
		}
		return true
	})}, func(t *testing.T, s *runningServer, open func() router) {
		s.Update(settled(service("shop", hostA)))
		slow, other := open(), open()
		slow.ask(routing.ClusterURL, "many")
		<-going // its clusters are being made
		other.ask(routing.ClusterURL, "shop")
		expectResponse(t, other, routing.ClusterURL, "shop")
		made <- struct{}{}
		expectResponse(t, slow, routing.ClusterURL, "many")
		begun.Store(false)
	})
}

func TestEachTypeHasAServiceOfItsOwn(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("shop", hostA)))
	open := func(method string) grpc.ClientStream {
		stream, err := s.conn.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/envoy.service."+method)
		must(t, err)
		return stream
	}
	for _, tt := range []struct{ service, method, typeURL, asks, names string }{
		{"cluster.v3.ClusterDiscoveryService", "Clusters", routing.ClusterURL, "", "shop"},
		{"listener.v3.ListenerDiscoveryService", "Listeners", routing.ListenerURL, "", "127.0.0.1:10000"},
		{"route.v3.RouteDiscoveryService", "Routes", routing.RoutesURL, routing.RoutesName, routing.RoutesName},
	} {
		var asks []string
		if tt.asks != "" {
			asks = []string{tt.asks}
		}
		sotw := &grpc.GenericClientStream[discoveryv3.DiscoveryRequest, discoveryv3.DiscoveryResponse]{ClientStream: open(tt.service + "/Stream" + tt.method)}
		must(t, sotw.Send(&discoveryv3.DiscoveryRequest{Node: listening, ResourceNames: asks}))
		expectResponse(t, sotwRouter{&sotwClient{t: t, stream: sotw}}, tt.typeURL, tt.names)
		delta := &grpc.GenericClientStream[discoveryv3.DeltaDiscoveryRequest, discoveryv3.DeltaDiscoveryResponse]{ClientStream: open(tt.service + "/Delta" + tt.method)}
		must(t, delta.Send(&discoveryv3.DeltaDiscoveryRequest{Node: listening, ResourceNamesSubscribe: asks}))
		expectResponse(t, deltaRouter{&deltaClient{t: t, stream: delta}}, tt.typeURL, tt.names)
	}
}

func TestNoClustersAreMadeForClientsOfEndpointsAlone(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("web", hostA)))
	c := openDeltaADS(t, s.conn)
	c.subscribe("web")
	c.ack(next(t, c, "1", "web: "+hostA))
	s.eventually(t, "acknowledged", acked("web"))
	if len(s.feed.pendingSnapshot) == 0 {
		t.Error("the snapshot was taken to make clusters of")
	}
}
