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

// configReply is a response with clusters, routes or listeners.
type configReply struct {
	typeURL, nonce, version, names string
	hosts                          []string // Domains of the virtual hosts.
}

// read records the name of a resource, and its domains if it is a route configuration.
func (s *configReply) read(t *testing.T, any *anypb.Any) {
	m, err := any.UnmarshalNew()
	must(t, err)
	s.names = strings.TrimSpace(s.names + " " + m.(interface{ GetName() string }).GetName())
	if routes, ok := m.(*routev3.RouteConfiguration); ok {
		for _, h := range routes.GetVirtualHosts() {
			s.hosts = append(s.hosts, h.GetDomains()...)
		}
	}
}

// configClient is an ADS client that requests clusters, routes and listeners.
type configClient interface {
	// ask subscribes to the named resources of a type, or to all of them if there are no names.
	ask(typeURL string, names ...string)
	answer(s configReply, refusal string)
	receive() configReply
}

// onEachADSStream runs a test over state-of-the-world ADS and over delta ADS.
func onEachADSStream(t *testing.T, opts Options, test func(t *testing.T, s *runningServer, open func() configClient)) {
	for name, open := range map[string]func(*testing.T, *grpc.ClientConn) configClient{
		"ads": func(t *testing.T, conn *grpc.ClientConn) configClient { return sotwConfigClient{openADS(t, conn)} },
		"delta-ads": func(t *testing.T, conn *grpc.ClientConn) configClient {
			return deltaConfigClient{openDeltaADS(t, conn)}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t, opts)
			test(t, s, func() configClient { return open(t, s.conn) })
		})
	}
}

// listenerNode is an Envoy node that requests one valid and one invalid listener.
var listenerNode = func() *corev3.Node {
	metadata, err := structpb.NewStruct(map[string]any{"else": "x", "rollcall": map[string]any{"listen": []any{"127.0.0.1:10000", "no address"}}})
	if err != nil {
		panic(err)
	}
	return &corev3.Node{Id: "envoy-1", Metadata: metadata}
}()

type sotwConfigClient struct{ *sotwClient }

func (r sotwConfigClient) ask(typeURL string, names ...string) {
	must(r.t, r.stream.Send(&discoveryv3.DiscoveryRequest{Node: listenerNode, TypeUrl: typeURL, ResourceNames: names}))
}

func (r sotwConfigClient) answer(s configReply, refusal string) {
	req := &discoveryv3.DiscoveryRequest{TypeUrl: s.typeURL, ResponseNonce: s.nonce, VersionInfo: s.version}
	if s.typeURL == routing.RoutesURL {
		req.ResourceNames = []string{routing.RoutesName}
	}
	if refusal != "" {
		req.ErrorDetail, req.VersionInfo = &statusv1.Status{Message: refusal}, "the one before"
	}
	must(r.t, r.stream.Send(req))
}

func (r sotwConfigClient) receive() configReply {
	resp, err := r.stream.Recv()
	must(r.t, err)
	s := configReply{typeURL: resp.GetTypeUrl(), nonce: resp.GetNonce(), version: resp.GetVersionInfo()}
	for _, res := range resp.GetResources() {
		s.read(r.t, res)
	}
	return s
}

type deltaConfigClient struct{ *deltaClient }

func (r deltaConfigClient) ask(typeURL string, names ...string) {
	must(r.t, r.stream.Send(&discoveryv3.DeltaDiscoveryRequest{Node: listenerNode, TypeUrl: typeURL, ResourceNamesSubscribe: names}))
}

func (r deltaConfigClient) answer(s configReply, refusal string) {
	req := &discoveryv3.DeltaDiscoveryRequest{TypeUrl: s.typeURL, ResponseNonce: s.nonce}
	if refusal != "" {
		req.ErrorDetail = &statusv1.Status{Message: refusal}
	}
	must(r.t, r.stream.Send(req))
}

func (r deltaConfigClient) receive() configReply {
	resp, err := r.stream.Recv()
	must(r.t, err)
	s := configReply{typeURL: resp.GetTypeUrl(), nonce: resp.GetNonce(), version: resp.GetSystemVersionInfo()}
	for _, res := range resp.GetResources() {
		s.read(r.t, res.GetResource())
	}
	for _, name := range resp.GetRemovedResources() {
		s.names = strings.TrimSpace(s.names + " -" + name)
	}
	return s
}

// expectResponse receives a response and checks its type and resource names.
func expectResponse(t *testing.T, r configClient, typeURL, names string) configReply {
	t.Helper()
	got := make(chan configReply, 1)
	go func() { got <- r.receive() }()
	select {
	case s := <-got:
		if s.typeURL != typeURL || s.names != names {
			t.Fatalf("received %q of %s, want %q of %s", s.names, s.typeURL, names, typeURL)
		}
		return s
	case <-time.After(patience):
		t.Fatalf("no response, want %q of %s", names, typeURL)
		return configReply{}
	}
}

func TestOneADSStreamDeliversClustersListenersAndRoutes(t *testing.T) {
	onEachADSStream(t, Options{}, func(t *testing.T, s *runningServer, open func() configClient) {
		s.Update(unsettled(service("shop", hostA)))
		c := open()
		c.ask(routing.ClusterURL)
		s.Update(settled()) // A response to the unsettled snapshot would contain a cluster.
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

func TestRoutesAreSentAfterTheirClustersAreAcknowledged(t *testing.T) {
	onEachADSStream(t, Options{}, func(t *testing.T, s *runningServer, open func() configClient) {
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
			t.Errorf("routes were sent after %s, want them right after the ACK of their clusters", time.Since(began))
		}
	})
}

func TestClientListShowsWildcardClusterSubscriptions(t *testing.T) {
	onEachADSStream(t, Options{}, func(t *testing.T, s *runningServer, open func() configClient) {
		s.Update(settled(service("shop", hostA)))
		open().ask(routing.ClusterURL, "shop")
		s.eventually(t, "the client subscribes by name", func(c ledger.Client) bool { return len(c.Kinds) == 1 && !c.All })
	})
	onEachADSStream(t, Options{}, func(t *testing.T, s *runningServer, open func() configClient) {
		s.Update(settled(service("shop", hostA)))
		open().ask(routing.ClusterURL)
		s.eventually(t, "the client subscribes to all clusters", func(c ledger.Client) bool { return c.All })
	})
}

// Envoy accepts or rejects all virtual hosts together.
func TestRejectedVirtualHostDoesNotBlockOtherRoutes(t *testing.T) {
	onEachADSStream(t, Options{}, func(t *testing.T, s *runningServer, open func() configClient) {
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
		list := s.eventually(t, "the rejected virtual host is listed", func(c ledger.Client) bool {
			return len(c.Kinds) == 1 && slices.Equal(c.Kinds[0].Refused, []string{"bad"}) && c.Kinds[0].Sent == c.Kinds[0].Acked
		})
		if list.Kinds[0].Reason != "what is bad?" || list.Kinds[0].Name != "routes" {
			t.Errorf("the rejection is listed as %+v, want the type routes and the client's reason", list.Kinds[0])
		}
	})
}

func TestRoutesAreEventuallySentWithoutAClusterACK(t *testing.T) {
	t.Parallel()
	onEachADSStream(t, Options{}, func(t *testing.T, s *runningServer, open func() configClient) {
		s.Update(settled())
		c := open()
		c.ask(routing.ClusterURL)
		c.answer(expectResponse(t, c, routing.ClusterURL, ""), "")
		c.ask(routing.RoutesURL, routing.RoutesName)
		c.answer(expectResponse(t, c, routing.RoutesURL, routing.RoutesName), "")
		s.Update(settled(service("shop", hostA)))
		expectResponse(t, c, routing.ClusterURL, "shop")
		expectResponse(t, c, routing.RoutesURL, routing.RoutesName)
		c.ask(routing.RoutesURL, routing.RoutesName) // The client has not acknowledged the routes yet.
		c.ask(routing.ListenerURL)
		for again := c.receive(); again.typeURL != routing.ListenerURL; again = c.receive() {
			if !slices.Contains(again.hosts, "shop") {
				t.Errorf("the routes were rolled back to %q, want them to include shop", again.hosts)
			}
		}
	})
}

func TestRejectedClustersAreNotResent(t *testing.T) {
	onEachADSStream(t, Options{}, func(t *testing.T, s *runningServer, open func() configClient) {
		s.Update(settled(service("bad", hostA)))
		c := open()
		c.ask(routing.ClusterURL)
		c.answer(expectResponse(t, c, routing.ClusterURL, "bad"), "no such thing")
		c.ask(routing.ListenerURL) // The next response must answer this request.
		expectResponse(t, c, routing.ListenerURL, "127.0.0.1:10000")
	})
}

func TestClusterOfAnUnknownServiceIsSentWhenRequestedByName(t *testing.T) {
	onEachADSStream(t, Options{}, func(t *testing.T, s *runningServer, open func() configClient) {
		s.Update(settled(service("shop", hostA)))
		c := open()
		c.ask(routing.ClusterURL, "later")
		c.answer(expectResponse(t, c, routing.ClusterURL, "later"), "")
	})
}

// A server that has just started may know fewer services than its clients.
func TestCDSIsDelayedAtStartupWhileTheServerHasFewerClustersThanTheClient(t *testing.T) {
	const priors = 500 * time.Millisecond
	began := time.Now()
	s := start(t, Options{PriorsEnd: func() time.Time { return began.Add(priors) }})
	s.Update(settled(service("a", hostA)))
	versions := map[string]string{"a": "1-1-0000000000000000", "b": "1-1-0000000000000000"}
	delta := deltaConfigClient{openDeltaADS(t, s.conn)}
	must(t, delta.stream.Send(&discoveryv3.DeltaDiscoveryRequest{Node: node, TypeUrl: routing.ClusterURL, InitialResourceVersions: versions}))
	sotw := sotwConfigClient{openADS(t, s.conn)}
	must(t, sotw.stream.Send(&discoveryv3.DiscoveryRequest{Node: node, TypeUrl: routing.ClusterURL, VersionInfo: "1-2-0000000000000000"}))
	expectResponse(t, delta, routing.ClusterURL, "a -b")
	expectResponse(t, sotw, routing.ClusterURL, "a")
	if took := time.Since(began); took < priors {
		t.Errorf("answered after %s, want %s at least", took, priors)
	}
}

func TestReconnectingDeltaClientReceivesOnlyMissingClusters(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("a", hostA), service("b", hostB)))
	first := deltaConfigClient{openDeltaADS(t, s.conn)}
	first.ask(routing.ClusterURL)
	expectResponse(t, first, routing.ClusterURL, "a b")
	versions := make(map[string]string)
	for _, r := range s.feed.currentTable().Clusters.Resources {
		versions[r.Name] = r.Version
	}
	again := deltaConfigClient{openDeltaADS(t, s.conn)}
	must(t, again.stream.Send(&discoveryv3.DeltaDiscoveryRequest{Node: node, TypeUrl: routing.ClusterURL, InitialResourceVersions: versions}))
	again.ask(routing.RoutesURL, routing.RoutesName)
	expectResponse(t, again, routing.RoutesURL, routing.RoutesName) // No clusters are sent first.
	s.Update(settled(service("a", hostA), service("b", hostB), service("c", hostC)))
	expectResponse(t, again, routing.ClusterURL, "c")
}

// Envoy 1.40.0 reports some rejections only together with its next ACK.
func TestErrorDetailIsIgnoredWhenARequestAcknowledgesTheCurrentVersion(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("a", hostA)))
	c := sotwConfigClient{openADS(t, s.conn)}
	c.ask(routing.ClusterURL)
	got := expectResponse(t, c, routing.ClusterURL, "a")
	must(t, c.stream.Send(&discoveryv3.DiscoveryRequest{
		TypeUrl: got.typeURL, ResponseNonce: got.nonce, VersionInfo: got.version, ErrorDetail: &statusv1.Status{Message: "cluster b was bad"},
	}))
	s.Update(settled(service("a", hostA), service("c", hostA)))
	expectResponse(t, c, routing.ClusterURL, "a c")
	if k := s.ledger.Clients()[0]; k.NACK != nil {
		t.Errorf("the request was recorded as the NACK %+v, want an ACK", k.NACK)
	}
}

func TestRequestingAListenerOnAnInvalidAddressIsLogged(t *testing.T) {
	var log lines
	s := start(t, Options{Logger: log.logger()})
	s.Update(settled())
	c := sotwConfigClient{openADS(t, s.conn)}
	c.ask(routing.ListenerURL)
	c.answer(expectResponse(t, c, routing.ListenerURL, "127.0.0.1:10000"), "")
	c.ask(routing.ClusterURL)
	expectResponse(t, c, routing.ClusterURL, "")
	if found := log.with("client requested an invalid listener", "no address"); len(found) != 1 {
		t.Errorf("logged %q, want one line about the invalid listener", found)
	}
}

func TestBuildingClustersForOneClientDoesNotBlockOtherClients(t *testing.T) {
	building, resume := make(chan struct{}), make(chan struct{})
	var begun atomic.Bool // Only the first policy check blocks.
	onEachADSStream(t, Options{Policy: fixedPolicy(func(_, service string) bool {
		if service == "many" && begun.CompareAndSwap(false, true) {
			building <- struct{}{}
			<-resume
		}
		return true
	})}, func(t *testing.T, s *runningServer, open func() configClient) {
		s.Update(settled(service("shop", hostA)))
		slow, other := open(), open()
		slow.ask(routing.ClusterURL, "many")
		<-building // The server is now building the slow client's clusters.
		other.ask(routing.ClusterURL, "shop")
		expectResponse(t, other, routing.ClusterURL, "shop")
		resume <- struct{}{}
		expectResponse(t, slow, routing.ClusterURL, "many")
		begun.Store(false)
	})
}

func TestClustersListenersAndRoutesAreServedOnSeparateStreamsWithoutADS(t *testing.T) {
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
		must(t, sotw.Send(&discoveryv3.DiscoveryRequest{Node: listenerNode, ResourceNames: asks}))
		expectResponse(t, sotwConfigClient{&sotwClient{t: t, stream: sotw}}, tt.typeURL, tt.names)
		delta := &grpc.GenericClientStream[discoveryv3.DeltaDiscoveryRequest, discoveryv3.DeltaDiscoveryResponse]{ClientStream: open(tt.service + "/Delta" + tt.method)}
		must(t, delta.Send(&discoveryv3.DeltaDiscoveryRequest{Node: listenerNode, ResourceNamesSubscribe: asks}))
		expectResponse(t, deltaConfigClient{&deltaClient{t: t, stream: delta}}, tt.typeURL, tt.names)
	}
}

func TestClustersAreNotBuiltWhenClientsRequestOnlyEndpoints(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("web", hostA)))
	c := openDeltaADS(t, s.conn)
	c.subscribe("web")
	c.ack(next(t, c, "1", "web: "+hostA))
	s.eventually(t, "acknowledged", acked("web"))
	if len(s.feed.pendingSnapshot) == 0 {
		t.Error("the feed consumed the snapshot, want it pending until a client requests clusters")
	}
}
