package envoyconfig

import (
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	statevaluev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/set_filter_state/v3"
	setstatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/set_filter_state/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
)

// A CA follows a CDN's redirect to HTTPS, so its challenges can arrive on the HTTPS listener. That listener's routes come
// from the EDS servers, but only the Envoy's machine knows which hosts use an automatic certificate. The listener therefore
// lists those hosts in each connection's filter state, and a host's challenge route matches only if it is listed. In every
// other case the request reaches the application, which may have an ACME client of its own.

const (
	// ChallengeCluster is the static cluster that answers ACME challenges. The space prevents a collision with a service.
	ChallengeCluster = "acme challenge"

	challengePath     = "/.well-known/acme-challenge/" // See RFC 8555, section 8.3.
	challengeHostsKey = "rollcall.acme"
)

// ChallengeRoute returns a route that sends all ACME challenges to ChallengeCluster.
func ChallengeRoute() *routev3.Route {
	route := Route(ChallengeCluster)
	route.Match.PathSpecifier = &routev3.RouteMatch_Prefix{Prefix: challengePath}
	return route
}

// HostChallengeRoute is like ChallengeRoute, but matches only on a Site that has host among its ChallengeHosts.
func HostChallengeRoute(host string) *routev3.Route {
	route := ChallengeRoute()
	route.Match.FilterState = []*matcherv3.FilterStateMatcher{{
		Key: challengeHostsKey,
		Matcher: &matcherv3.FilterStateMatcher_StringMatch{StringMatch: &matcherv3.StringMatcher{
			MatchPattern: &matcherv3.StringMatcher_Contains{Contains: delimitHosts(host)},
		}},
	}}
	return route
}

// challengeHostsFilter returns the network filter that enables the HostChallengeRoute of each of the hosts.
func (b *Builder) challengeHostsFilter(hosts []string) *listenerv3.Filter {
	config := &setstatev3.Config{OnNewConnection: []*statevaluev3.FilterStateValue{{
		Key:        &statevaluev3.FilterStateValue_ObjectKey{ObjectKey: challengeHostsKey},
		FactoryKey: "envoy.string",
		Value: &statevaluev3.FilterStateValue_FormatString{FormatString: &corev3.SubstitutionFormatString{
			Format: &corev3.SubstitutionFormatString_TextFormatSource{TextFormatSource: inlineString(delimitHosts(hosts...))},
		}},
	}}}
	return &listenerv3.Filter{
		Name:       "envoy.filters.network.set_filter_state",
		ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: b.Any(config)},
	}
}

// delimitHosts puts a comma on both sides of each host, so that a search finds only whole names.
func delimitHosts(hosts ...string) string { return "," + strings.Join(hosts, ",") + "," }
