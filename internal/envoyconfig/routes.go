package envoyconfig

import (
	"time"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	previoushostsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/retry/host/previous_hosts/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// The retry policy. A request that an endpoint cannot have processed is retried, each time on a different endpoint. A
// request with a safe method is also retried if the endpoint dies while processing it.
const (
	retryOn                  = "connect-failure,refused-stream,reset-before-request"
	retrySafeOn              = retryOn + ",reset"
	safeMethods              = "GET|HEAD|OPTIONS" // See RFC 9110, section 9.2.1.
	retriesPerRequest        = 3
	maxHostSelectionAttempts = 5
	retryBaseInterval        = 5 * time.Millisecond
	retryMaxInterval         = 50 * time.Millisecond
)

// Routes returns the two routes from a virtual host to a cluster. Safe methods have their own route, because their
// retry policy differs from that of the other methods.
func (b *Builder) Routes(cluster string) []*routev3.Route {
	safe, all := Route(cluster), Route(cluster)
	safe.Match.Headers = []*routev3.HeaderMatcher{{
		Name: ":method",
		HeaderMatchSpecifier: &routev3.HeaderMatcher_StringMatch{StringMatch: &matcherv3.StringMatcher{
			MatchPattern: &matcherv3.StringMatcher_SafeRegex{SafeRegex: &matcherv3.RegexMatcher{Regex: safeMethods}},
		}},
	}}
	safe.GetRoute().RetryPolicy = b.retryPolicy(retrySafeOn)
	all.GetRoute().RetryPolicy = b.retryPolicy(retryOn)
	return []*routev3.Route{safe, all}
}

// Route returns a route that sends all requests to cluster, without retries.
func Route(cluster string) *routev3.Route {
	return &routev3.Route{
		Match: &routev3.RouteMatch{PathSpecifier: &routev3.RouteMatch_Prefix{Prefix: "/"}},
		Action: &routev3.Route_Route{
			Route: &routev3.RouteAction{ClusterSpecifier: &routev3.RouteAction_Cluster{Cluster: cluster}},
		},
	}
}

func (b *Builder) retryPolicy(conditions string) *routev3.RetryPolicy {
	return &routev3.RetryPolicy{
		RetryOn:    conditions,
		NumRetries: wrapperspb.UInt32(retriesPerRequest),
		RetryHostPredicate: []*routev3.RetryPolicy_RetryHostPredicate{{
			Name: "envoy.retry_host_predicates.previous_hosts",
			ConfigType: &routev3.RetryPolicy_RetryHostPredicate_TypedConfig{
				TypedConfig: b.Any(&previoushostsv3.PreviousHostsPredicate{}),
			},
		}},
		HostSelectionRetryMaxAttempts: maxHostSelectionAttempts,
		RetryBackOff: &routev3.RetryPolicy_RetryBackOff{
			BaseInterval: durationpb.New(retryBaseInterval),
			MaxInterval:  durationpb.New(retryMaxInterval),
		},
	}
}
