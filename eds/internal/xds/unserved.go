package xds

import (
	"cmp"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	runtimev3 "github.com/envoyproxy/go-control-plane/envoy/service/runtime/v3"
	cachev3 "github.com/envoyproxy/go-control-plane/pkg/cache/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// Types that an Envoy asks for over ADS if its bootstrap says so, and of which there is nothing here.
// It starts only once it has an answer, or after 15 s (initial_fetch_timeout). An error would end the
// stream, and the endpoints with it.
const (
	runtimeURL = "type.googleapis.com/envoy.service.runtime.v3.Runtime"
	scopesURL  = "type.googleapis.com/envoy.config.route.v3.ScopedRouteConfiguration"
	sdsURL     = "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret" // #nosec G101 -- the name of a type
)

// answerable reports whether Envoy starts at once with the answer that there is nothing of a type. In
// state of the world it ignores a response without the resource that it asks for. Over delta it starts
// without a secret that is removed, but waits for good for the configuration of a filter (1.40.0).
func answerable(typeURL string, delta bool) bool {
	return typeURL == runtimeURL || typeURL == scopesURL || typeURL == sdsURL && delta
}

// askedBy is the setting that makes an Envoy ask for a type that is not served.
var askedBy = map[string]string{
	sdsURL:     "sds_config of a transport socket",
	runtimeURL: "rtds_layer of layered_runtime",
	scopesURL:  "scoped_rds of a connection manager",
	"type.googleapis.com/envoy.config.route.v3.VirtualHost":         "vhds of a route configuration",
	"type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig": "config_discovery of a filter",
	"type.googleapis.com/envoy.config.endpoint.v3.LbEndpoint":       "leds_cluster_locality_config of an assignment",
}

// unserved is what a stream asks for of one type that is not served.
type unserved struct {
	answered bool
	names    resources.Names // state of the world: that the last answer was about
}

// served reports whether there are resources of a type.
func served(typeURL string) bool { return typeURL == assignment.TypeURL || isRouted(typeURL) }

// beside notes a request for a type that is not served, and what is to be said about it: s.missing.
func (s *stream) beside(typeURL string, node *corev3.Node, names []string, delta bool) error {
	s.missing = nil
	if len(typeURL) > maxTypeURL {
		return status.Errorf(codes.InvalidArgument, "the type URL is too long: at most %d bytes are allowed", maxTypeURL)
	}
	asked := s.others[typeURL]
	if asked == nil {
		if len(s.others) == maxTypes {
			return status.Errorf(codes.InvalidArgument, "too many resource types on one stream: at most %d are allowed", maxTypes)
		}
		id, err := s.meet(node)
		if err != nil {
			return err
		}
		asked = new(unserved)
		s.others[typeURL] = asked
		s.heard(request{node: id, typeURL: typeURL, verdict: verdictSubscribe})
		s.explainType(typeURL, answerable(typeURL, delta))
	}
	fresh := func(name string) bool { return !asked.names.Has(name) }
	switch {
	case !answerable(typeURL, delta), len(names) > s.server.opts.MaxNames, bytesOf(slices.Values(names)) > s.server.opts.MaxNameBytes:
		return nil
	case delta && len(names) > 0, typeURL == scopesURL && !asked.answered: // which are asked for without names
	case !delta && slices.ContainsFunc(names, fresh):
	default: // an ACK
		return nil
	}
	s.missing = &missing{typeURL: typeURL, names: names, asked: asked}
	return nil
}

// explainType logs that a client asks for a type that is not served.
func (s *stream) explainType(typeURL string, answered bool) {
	message := "client asks for a resource type that is not served, and is answered that there is none: take the setting that does so out of its configuration, or give it another source"
	if !answered {
		message = "client asks for a resource type that is not served, and waits for it, 15 s by default: take the setting that does so out of its configuration, or give it another source"
		if typeURL == sdsURL {
			message += "; over delta ADS (api_type: DELTA_GRPC) it does not wait"
		}
	}
	s.server.logRefusal(message, "node", sanitize.Shorten(s.id, ledger.MaxNode), "transport", s.client.Transport,
		"type", sanitize.Shorten(typeURL, ledger.MaxNode), "setting", cmp.Or(askedBy[typeURL], "unknown"))
}

// missing is the answer that resources do not exist.
type missing struct {
	typeURL string
	names   []string
	asked   *unserved
}

// unservedVersion is that of all that is answered of such types: it never changes.
const unservedVersion = "1"

// runtimes returns an empty Runtime for each name.
func (m *missing) runtimes() (list []*anypb.Any, err error) {
	for _, name := range m.names {
		runtime, err := anypb.New(&runtimev3.Runtime{Name: name})
		if err != nil {
			return nil, err
		}
		list = append(list, runtime)
	}
	return list, nil
}

// sendMissing answers a state-of-the-world request for a type that is not served, where Envoy takes an
// answer: it ignores one without the resource that it asks for.
func (s *stream) sendMissing(req *cachev3.Request, out chan<- cachev3.Response) {
	m := s.missing
	if m == nil {
		return
	}
	s.missing, m.asked.answered, m.asked.names = nil, true, resources.NamesOf(m.names)
	select {
	case out <- missingSotw{answer{s}, req, m}:
	default: // cannot happen: one watch, one response
	}
}

// sendMissingDelta answers a delta request for a type that is not served.
func (s *stream) sendMissingDelta(req *cachev3.DeltaRequest, out chan<- cachev3.DeltaResponse) {
	m := s.missing
	if m == nil {
		return
	}
	s.missing, m.asked.answered = nil, true
	select {
	case out <- missingDelta{answer{s}, req, m}:
	default: // cannot happen: the channel holds two for each type
	}
}

type missingSotw struct {
	answer
	req *discoveryv3.DiscoveryRequest
	*missing
}

var _ cachev3.Response = missingSotw{}

// GetRequest returns the request that is answered.
func (r missingSotw) GetRequest() *discoveryv3.DiscoveryRequest { return r.req }

// GetDiscoveryResponse returns the whole response.
func (r missingSotw) GetDiscoveryResponse() (resp *discoveryv3.DiscoveryResponse, err error) {
	resp = &discoveryv3.DiscoveryResponse{VersionInfo: unservedVersion, TypeUrl: r.typeURL}
	if r.typeURL == runtimeURL {
		resp.Resources, err = r.runtimes()
	}
	return resp, err
}

type missingDelta struct {
	answer
	req *discoveryv3.DeltaDiscoveryRequest
	*missing
}

var _ cachev3.DeltaResponse = missingDelta{}

// GetDeltaRequest returns the request that is answered.
func (r missingDelta) GetDeltaRequest() *discoveryv3.DeltaDiscoveryRequest { return r.req }

// GetDeltaDiscoveryResponse returns the whole response.
func (r missingDelta) GetDeltaDiscoveryResponse() (*discoveryv3.DeltaDiscoveryResponse, error) {
	resp := &discoveryv3.DeltaDiscoveryResponse{SystemVersionInfo: unservedVersion, TypeUrl: r.typeURL}
	if r.typeURL != runtimeURL {
		resp.RemovedResources = slices.DeleteFunc(slices.Clone(r.names), func(name string) bool { return name == resources.Wildcard })
		return resp, nil
	}
	runtimes, err := r.runtimes()
	for i, runtime := range runtimes {
		resp.Resources = append(resp.Resources, &discoveryv3.Resource{Name: r.names[i], Version: unservedVersion, Resource: runtime})
	}
	return resp, err
}
