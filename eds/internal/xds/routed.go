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

// fieldRemoved is the number of the removed_resources field in a DeltaDiscoveryResponse.
const fieldRemoved protowire.Number = 6

// maxListeners is the maximum number of listeners that a node may request.
const maxListeners = 16

// configStream is the part of a stream that serves clusters, routes and listeners. Apart from the embedded
// configSubscriber, its fields belong to the stream's goroutine.
type other struct {
	follower
	nonces   map[string]string // Nonces of the responses that await an ACK or NACK, by type URL.
	judged   bool              // True if the current request is an ACK or NACK.
	listens  bool              // True once the listeners have been read from the node's metadata.
	routes   []string          // The subscribed route configuration names, sorted.
	serves   bool              // True once warnIfGRPCServer has logged its warning.
	initial  map[string]string // The versions that the client connected with.
	carrying []mem.Buffer      // The resources of the response that is about to be sent.
}

// isConfigType reports whether typeURL is that of clusters, routes or listeners.
func isRouted(typeURL string) bool { return slices.Contains(routed[:], typeURL) }

// onConfigRequest records a request for clusters, routes or listeners, including any ACK or NACK in it.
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

// recordVerdict records whether a request accepts or rejects the latest response of its type. A request that reports
// that response's version is an ACK, even if it contains an error. The error then refers to an earlier response: if a
// response removes one cluster and Envoy 1.40.0 rejects another, Envoy reports the error only with its next ACK.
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

// withErrorDetail returns r with the verdict and reason that its error detail implies.
func (r request) judging(refusal *rpcstatus.Status) request {
	r.verdict = verdictSubscribe
	if refusal != nil {
		r.verdict, r.reason = verdictNACK, explained(refusal.GetMessage())
	}
	return r
}

// watchConfig opens a watch for clusters, routes or listeners.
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

// warnUnknownRoutes logs each newly subscribed route configuration name that does not exist.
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

// requestedListeners returns the listeners that a node requests in its metadata, as rollcall: {listen: [IP:PORT]}.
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

// watchConfigSotw opens a state-of-the-world watch. A request that is neither an ACK nor a NACK is answered with all
// subscribed resources, unless it is the first request and its version is current.
func (s *stream) followSotw(req *cachev3.Request, sub cachev3.Subscription, out chan cachev3.Response) (func(), error) {
	judged := s.other.judged
	return s.follow(req.GetTypeUrl(), req.GetNode(), sub, func(i *interest) {
		if first := i.opened == 0; first {
			i.came, i.prior = req.GetVersionInfo(), routing.ServiceCount(req.GetVersionInfo())
			i.due = !i.all
		} else if !judged && s.other.nonces[req.GetTypeUrl()] == "" {
			// If a nonce is pending, a response is already on its way.
			i.due = true
		}
	}, func(next routing.Set) {
		select {
		case out <- routedSotw{answer{s}, req, next}:
		default: // This cannot happen, because each watch sends only one response.
		}
	})
}

// watchConfigDelta opens a delta watch. A name is sent regardless of what the client has if it was just subscribed, or
// if it was just unsubscribed but is still covered by the wildcard.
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
		default: // This cannot happen, because the channel has room for two responses per type.
		}
	})
}

// configSotwResponse is a state-of-the-world response with all subscribed resources of one type.
type routedSotw struct {
	answer
	req  *discoveryv3.DiscoveryRequest
	next routing.Set
}

var _ cachev3.Response = routedSotw{}

// GetRequest returns the request that opened the watch.
func (r routedSotw) GetRequest() *discoveryv3.DiscoveryRequest { return r.req }

// GetDiscoveryResponse returns the response without its resources, which sotwStream.Send adds.
func (r routedSotw) GetDiscoveryResponse() (*discoveryv3.DiscoveryResponse, error) {
	other := r.stream.other
	push := other.push(r.req.GetTypeUrl(), r.next)
	other.carrying = make([]mem.Buffer, 0, len(push.all))
	for _, resource := range push.all {
		other.carrying = append(other.carrying, resource.Sotw())
	}
	return &discoveryv3.DiscoveryResponse{VersionInfo: push.version, TypeUrl: r.req.GetTypeUrl()}, nil
}

// configDeltaResponse is a delta response with the resources of one type that the client does not have.
type routedDelta struct {
	answer
	req  *discoveryv3.DeltaDiscoveryRequest
	next routing.Set
}

var _ cachev3.DeltaResponse = routedDelta{}

// GetDeltaRequest returns the request that opened the watch.
func (r routedDelta) GetDeltaRequest() *discoveryv3.DeltaDiscoveryRequest { return r.req }

// GetDeltaDiscoveryResponse returns the response without its resources, which deltaStream.Send adds.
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

// warmClusters resends the endpoints of updated clusters. Envoy needs them before it can use such a cluster, but over
// delta xDS it does not request them again.
func (s *stream) warm(clusters []string) {
	if !s.started {
		s.warming = slices.Compact(slices.Sorted(slices.Values(append(s.warming, clusters...))))
	} else {
		s.server.cache.Resend(s.watcher, clusters)
	}
}
