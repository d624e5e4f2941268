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

// Resource types that rollcall does not serve, but that an Envoy requests over ADS if its bootstrap says so. Envoy does
// not start until it gets a response or 15 s have passed (initial_fetch_timeout). Returning an error would close the
// stream, and with it stop the endpoint updates.
const (
	runtimeURL = "type.googleapis.com/envoy.service.runtime.v3.Runtime"
	scopesURL  = "type.googleapis.com/envoy.config.route.v3.ScopedRouteConfiguration"
	sdsURL     = "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret" // #nosec G101 -- the name of a type
)

// acceptsEmptyReply reports whether Envoy starts immediately when it is told that there are no resources of a type.
// With state of the world, it ignores a response that lacks the requested resource. With delta, it starts without a
// secret that is reported as removed, but waits forever for a filter's configuration (1.40.0).
func acceptsEmptyReply(typeURL string, delta bool) bool {
	switch typeURL {
	case runtimeURL, scopesURL:
		return true
	case sdsURL:
		return delta
	default:
		return false
	}
}

// settingByType maps each unserved type to the Envoy setting that causes requests for it.
var settingByType = map[string]string{
	sdsURL:     "sds_config of a transport socket",
	runtimeURL: "rtds_layer of layered_runtime",
	scopesURL:  "scoped_rds of a connection manager",
	"type.googleapis.com/envoy.config.route.v3.VirtualHost":         "vhds of a route configuration",
	"type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig": "config_discovery of a filter",
	"type.googleapis.com/envoy.config.endpoint.v3.LbEndpoint":       "leds_cluster_locality_config of an assignment",
}

// unservedType holds a stream's state for one resource type that is not served.
type unservedType struct {
	answered bool
	names    resources.Names // For state of the world, the names that the latest response covered.
}

// isServed reports whether this server provides resources of a type.
func isServed(typeURL string) bool { return typeURL == assignment.TypeURL || isConfigType(typeURL) }

// onUnservedType records a request for a type that is not served. If the request should be answered, it stores the
// response in s.unservedReply.
func (s *stream) onUnservedType(typeURL string, node *corev3.Node, names []string, delta bool) error {
	s.unservedReply = nil
	if len(typeURL) > maxTypeURL {
		return status.Errorf(codes.InvalidArgument, "the type URL is too long: at most %d bytes are allowed", maxTypeURL)
	}
	state := s.unservedTypes[typeURL]
	if state == nil {
		if len(s.unservedTypes) == maxUnservedTypes {
			return status.Errorf(codes.InvalidArgument,
				"too many resource types on one stream: at most %d are allowed", maxUnservedTypes)
		}
		id, err := s.identifyNode(node)
		if err != nil {
			return err
		}
		state = new(unservedType)
		s.unservedTypes[typeURL] = state
		s.recordRequest(requestInfo{node: id, typeURL: typeURL, verdict: verdictSubscribe})
		s.warnUnservedType(typeURL, acceptsEmptyReply(typeURL, delta))
	}
	isNew := func(name string) bool { return !state.names.Has(name) }
	switch {
	// An empty response would not help, or the request exceeds the limits.
	case !acceptsEmptyReply(typeURL, delta), len(names) > s.server.opts.MaxNames,
		totalLength(slices.Values(names)) > s.server.opts.MaxNameBytes:
		return nil
	case delta && len(names) > 0, typeURL == scopesURL && !state.answered:
		// Answer a new delta subscription, and the first request for scoped routes, which has no names.
	case !delta && slices.ContainsFunc(names, isNew):
		// Answer a state-of-the-world request that adds a name.
	default: // The request is an ACK.
		return nil
	}
	s.unservedReply = &emptyReply{typeURL: typeURL, names: names, state: state}
	return nil
}

// warnUnservedType logs that a client has requested a type that is not served.
func (s *stream) warnUnservedType(typeURL string, answered bool) {
	message := "client requested a resource type that is not served, and receives an empty response; " +
		"remove the setting from its configuration, or point it to another source"
	if !answered {
		message = "client requested a resource type that is not served, and waits for it (15 s by default); " +
			"remove the setting from its configuration, or point it to another source"
		if typeURL == sdsURL {
			message += "; over delta ADS (api_type: DELTA_GRPC) it does not wait"
		}
	}
	s.server.logRefusal(message, "node", sanitize.Shorten(s.id, ledger.MaxNode), "transport", s.client.Transport,
		"type", sanitize.Shorten(typeURL, ledger.MaxNode), "setting", cmp.Or(settingByType[typeURL], "unknown"))
}

// emptyReply is a response that says that the requested resources do not exist.
type emptyReply struct {
	typeURL string
	names   []string
	state   *unservedType
}

// unservedVersion is the constant version of all responses for unserved types.
const unservedVersion = "1"

// runtimes returns an empty Runtime for each name.
func (reply *emptyReply) runtimes() (list []*anypb.Any, err error) {
	for _, name := range reply.names {
		runtime, err := anypb.New(&runtimev3.Runtime{Name: name})
		if err != nil {
			return nil, err
		}
		list = append(list, runtime)
	}
	return list, nil
}

// sendEmptyReply answers a state-of-the-world request for an unserved type, if onUnservedType has prepared a response.
func (s *stream) sendEmptyReply(req *cachev3.Request, out chan<- cachev3.Response) {
	reply := s.unservedReply
	if reply == nil {
		return
	}
	s.unservedReply, reply.state.answered, reply.state.names = nil, true, resources.NamesOf(reply.names)
	select {
	case out <- emptySotwResponse{lazyResponse{s}, req, reply}:
	default: // This cannot happen, because each watch sends only one response.
	}
}

// sendEmptyDeltaReply is like sendEmptyReply, for a delta request.
func (s *stream) sendEmptyDeltaReply(req *cachev3.DeltaRequest, out chan<- cachev3.DeltaResponse) {
	reply := s.unservedReply
	if reply == nil {
		return
	}
	s.unservedReply, reply.state.answered = nil, true
	select {
	case out <- emptyDeltaResponse{lazyResponse{s}, req, reply}:
	default: // This cannot happen, because the channel has room for two responses per type.
	}
}

type emptySotwResponse struct {
	lazyResponse
	req *discoveryv3.DiscoveryRequest
	*emptyReply
}

var _ cachev3.Response = emptySotwResponse{}

// GetRequest returns the request that is being answered.
func (r emptySotwResponse) GetRequest() *discoveryv3.DiscoveryRequest { return r.req }

// GetDiscoveryResponse returns the complete response, including its resources.
func (r emptySotwResponse) GetDiscoveryResponse() (resp *discoveryv3.DiscoveryResponse, err error) {
	resp = &discoveryv3.DiscoveryResponse{VersionInfo: unservedVersion, TypeUrl: r.typeURL}
	if r.typeURL == runtimeURL {
		resp.Resources, err = r.runtimes()
	}
	return resp, err
}

type emptyDeltaResponse struct {
	lazyResponse
	req *discoveryv3.DeltaDiscoveryRequest
	*emptyReply
}

var _ cachev3.DeltaResponse = emptyDeltaResponse{}

// GetDeltaRequest returns the request that is being answered.
func (r emptyDeltaResponse) GetDeltaRequest() *discoveryv3.DeltaDiscoveryRequest { return r.req }

// GetDeltaDiscoveryResponse returns the complete response, including its resources.
func (r emptyDeltaResponse) GetDeltaDiscoveryResponse() (*discoveryv3.DeltaDiscoveryResponse, error) {
	resp := &discoveryv3.DeltaDiscoveryResponse{SystemVersionInfo: unservedVersion, TypeUrl: r.typeURL}
	if r.typeURL != runtimeURL {
		resp.RemovedResources = slices.DeleteFunc(slices.Clone(r.names), func(name string) bool {
			return name == resources.Wildcard
		})
		return resp, nil
	}
	runtimes, err := r.runtimes()
	for i, runtime := range runtimes {
		resp.Resources = append(resp.Resources,
			&discoveryv3.Resource{Name: r.names[i], Version: unservedVersion, Resource: runtime})
	}
	return resp, err
}
