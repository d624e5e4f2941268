package xds

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	cachev3 "github.com/envoyproxy/go-control-plane/pkg/cache/v3"
	rpcstatus "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// fieldRemoved is that of the removed names in a DeltaDiscoveryResponse.
const fieldRemoved protowire.Number = 6

// maxListeners is how many listeners a node may ask for.
const maxListeners = 16

// other is the part of a stream that serves clusters, routes and listeners. Its fields belong
// to the stream's goroutine, but for the follower's.
type other struct {
	follower
	nonces   map[string]string // of responses that the client has not judged, by type
	judged   bool              // the request under way judged a response
	listens  bool              // what its node's metadata says of listeners was read
	routes   []string          // names of routes that it has asked for, sorted
	serves   bool              // it is known as a gRPC server, see warnServer
	initial  map[string]string // versions that it came with
	carrying []mem.Buffer      // the resources of the response that is about to be sent
}

// isRouted reports whether resources of a type come from the feed.
func isRouted(typeURL string) bool { return slices.Contains(routed[:], typeURL) }

// asks notes a request for clusters, routes or listeners, and whether it judges a response.
func (s *stream) asks(typeURL, nonce string, node *corev3.Node, r request) error {
	id, err := s.meet(node)
	if err != nil {
		return err
	}
	first := s.other == nil
	if first {
		s.other = &other{nonces: make(map[string]string)}
		s.other.feed, s.other.client, s.other.grpc = s.server.feed, s.client, s.grpc
	}
	s.other.judged = nonce != "" && s.other.nonces[typeURL] == nonce
	r.node, r.typeURL, r.repeated = id, typeURL, !s.other.judged
	if s.other.judged {
		delete(s.other.nonces, typeURL)
		s.judge(&r)
	}
	s.heard(r)
	if first {
		s.other.id = s.id
		s.server.feed.join(&s.other.follower)
	}
	return nil
}

// judge notes what a request says of the last response of its type. One that names that response's
// version has accepted it, whatever error is in it: of a response that removes a cluster and has
// one that it rejects, Envoy 1.40.0 says so only with its next ACK.
func (s *stream) judge(r *request) {
	if r.version != "" && r.version == s.other.awaited(r.typeURL) {
		r.verdict, r.reason = verdictSubscribe, ""
	}
	version, names := s.other.judge(r.typeURL, r.verdict == verdictNACK, r.reason)
	if r.verdict == verdictSubscribe {
		r.verdict = verdictACK
		return
	}
	r.version, r.names = version, names
	s.client.Acks.NackVersion(version, r.reason, time.Now())
}

// judging adds to a request what its error detail says.
func (r request) judging(refusal *rpcstatus.Status) request {
	r.verdict = verdictSubscribe
	if refusal != nil {
		r.verdict, r.reason = verdictNACK, explained(refusal.GetMessage())
	}
	return r
}

// follow opens a watch for clusters, routes or listeners.
func (s *stream) follow(typeURL string, node *corev3.Node, sub cachev3.Subscription, change func(*interest), send func(routing.Set)) (func(), error) {
	a := ask{typeURL: typeURL, all: sub.IsWildcard(), names: slices.Sorted(maps.Keys(sub.SubscribedResources()))}
	if err := s.within(len(a.names), bytesOf(slices.Values(a.names))); err != nil {
		return nil, err
	}
	if typeURL == routing.ListenerURL && !s.other.listens {
		s.other.listens = true
		s.other.listen(s.listeners(node))
	}
	switch typeURL {
	case routing.ListenerURL:
		s.warnServer(a.names)
	case routing.ClusterURL:
		s.client.All.Store(a.all)
	case routing.RoutesURL:
		s.explainRoutes(a.names)
	}
	prepared := s.other.prepare(a, s.server.feed.latest())
	return s.server.feed.watch(&s.other.follower, typeURL, func(i *interest) {
		prepared(i)
		change(i)
	}, send), nil
}

// explainRoutes logs each name of routes that do not exist once.
func (s *stream) explainRoutes(names []string) {
	before := s.other.routes
	s.other.routes = names
	unknown := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, known := slices.BinarySearch(before, name)
		return known || name == routing.RoutesName || name == ""
	})
	if len(unknown) > 0 {
		s.server.logRefusal("client asks for routes that do not exist, and receives none: set route_config_name of its listener to the name that exists",
			"node", sanitize.Shorten(s.id, ledger.MaxNode), "routes", sanitize.Few(unknown), "exists", routing.RoutesName)
	}
}

// listeners returns those that a node asks for in its metadata: rollcall: {listen: [IP:PORT]}.
func (s *stream) listeners(node *corev3.Node) routing.Set {
	var at []netip.AddrPort
	for _, v := range node.GetMetadata().GetFields()[metadataKey].GetStructValue().GetFields()["listen"].GetListValue().GetValues() {
		addr, err := netip.ParseAddrPort(v.GetStringValue())
		if err != nil || addr.Addr().Zone() != "" || len(at) == maxListeners {
			s.server.logRefusal("client asks for a listener that it cannot have: its node's metadata needs IP:PORT, 16 at most",
				"node", sanitize.Shorten(s.id, ledger.MaxNode), "listen", sanitize.Shorten(v.String(), ledger.MaxNode))
			continue
		}
		if !slices.Contains(at, addr) {
			at = append(at, addr)
		}
	}
	set, err := routing.Listeners(at, s.server.opts.Subsets)
	if err != nil {
		s.server.logger.Error("listener left out: Envoy would reject it", "err", err)
	}
	return set
}

// followSotw opens a state-of-the-world watch. A request that judges no response is answered
// with everything that it asks for, unless it is a first one whose version is current.
func (s *stream) followSotw(req *cachev3.Request, sub cachev3.Subscription, out chan cachev3.Response) (func(), error) {
	judged := s.other.judged
	return s.follow(req.GetTypeUrl(), req.GetNode(), sub, func(i *interest) {
		if first := i.opened == 0; first {
			i.came, i.prior = req.GetVersionInfo(), routing.ServiceCount(req.GetVersionInfo())
			i.due = !i.all
		} else if !judged && s.other.nonces[req.GetTypeUrl()] == "" { // else the client has yet to see a response
			i.due = true
		}
	}, func(next routing.Set) {
		select {
		case out <- routedSotw{answer{s}, req, next}:
		default: // cannot happen: one watch, one response
		}
	})
}

// followDelta opens a delta watch. A name that is subscribed, or no longer while the wildcard
// covers it, is answered whatever the client has.
func (s *stream) followDelta(req *cachev3.DeltaRequest, sub cachev3.Subscription, out chan cachev3.DeltaResponse) (func(), error) {
	initial := s.other.initial
	s.other.initial = nil
	return s.follow(req.GetTypeUrl(), req.GetNode(), sub, func(i *interest) {
		if i.opened == 0 {
			i.connect(initial)
		}
		due := req.GetResourceNamesSubscribe()
		if i.all {
			due = slices.Concat(due, req.GetResourceNamesUnsubscribe())
		}
		i.resend(due)
	}, func(next routing.Set) {
		select {
		case out <- routedDelta{answer{s}, req, next}:
		default: // cannot happen: the channel holds two for each type
		}
	})
}

// routedSotw answers with everything that the stream asks for of one type.
type routedSotw struct {
	answer
	req  *discoveryv3.DiscoveryRequest
	next routing.Set
}

var _ cachev3.Response = routedSotw{}

// GetRequest returns the request that opened the watch.
func (r routedSotw) GetRequest() *discoveryv3.DiscoveryRequest { return r.req }

// GetDiscoveryResponse returns the response without its resources, which come in when it is
// sent.
func (r routedSotw) GetDiscoveryResponse() (*discoveryv3.DiscoveryResponse, error) {
	other := r.stream.other
	push := other.push(r.req.GetTypeUrl(), r.next)
	other.carrying = make([]mem.Buffer, 0, len(push.all))
	for _, resource := range push.all {
		other.carrying = append(other.carrying, resource.Sotw())
	}
	return &discoveryv3.DiscoveryResponse{VersionInfo: push.version, TypeUrl: r.req.GetTypeUrl()}, nil
}

// routedDelta answers with what the client does not have of one type.
type routedDelta struct {
	answer
	req  *discoveryv3.DeltaDiscoveryRequest
	next routing.Set
}

var _ cachev3.DeltaResponse = routedDelta{}

// GetDeltaRequest returns the request that opened the watch.
func (r routedDelta) GetDeltaRequest() *discoveryv3.DeltaDiscoveryRequest { return r.req }

// GetDeltaDiscoveryResponse returns the response without its resources.
func (r routedDelta) GetDeltaDiscoveryResponse() (*discoveryv3.DeltaDiscoveryResponse, error) {
	other := r.stream.other
	push := other.push(r.req.GetTypeUrl(), r.next)
	other.carrying = make([]mem.Buffer, 0, len(push.changed)+1)
	for _, resource := range push.changed {
		other.carrying = append(other.carrying, resource.Delta())
	}
	var gone []byte
	for _, name := range push.removed {
		gone = appendText(gone, fieldRemoved, name)
	}
	other.carrying = append(other.carrying, mem.SliceBuffer(gone))
	r.stream.warm(push.warming)
	return &discoveryv3.DeltaDiscoveryResponse{SystemVersionInfo: push.version, TypeUrl: r.req.GetTypeUrl()}, nil
}

// warm sends the endpoints of clusters that have changed again. Envoy needs them before it
// uses such a cluster, and over delta it does not ask for them again.
func (s *stream) warm(clusters []string) {
	if !s.started {
		s.warming = slices.Compact(slices.Sorted(slices.Values(append(s.warming, clusters...))))
	} else {
		s.server.cache.Resend(s.watcher, clusters)
	}
}
