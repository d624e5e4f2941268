package envoyconfig

import (
	"encoding/base64"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	xdscorev3 "github.com/cncf/xds/go/xds/core/v3"
	xdsmatcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	rulesv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	celv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/filters/cel/v3"
	basicv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/basic_auth/v3"
	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	inputsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/common_inputs/network/v3"
	ipv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/input_matchers/ip/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// An access list works like a login service (see login.go), with two more disabled filters. Each connection's filter state
// says where the caller's address comes from, and its presence shows that the listener has the filters:
//
//	The connection                                   Value of addressSourceKey   Address that is compared with the list
//	comes from a trusted proxy                       fromHeader                  the last one in X-Forwarded-For, if valid
//	has a PROXY header without an address            fromNowhere                 none
//	is any other, including those of calls           fromConnection              its own, or the one in its PROXY header
const (
	passwordFilter = "rollcall.password"
	networksFilter = "rollcall.networks"

	addressSourceKey = "rollcall.address_source"
	sourcePrefix     = "from_"
	fromHeader       = sourcePrefix + "header"
	fromConnection   = sourcePrefix + "connection"
	fromNowhere      = sourcePrefix + "nowhere"
	// connectionAddressKey holds the connection's address. The request's own is no substitute, because a listener that is not
	// public takes that from any caller's X-Forwarded-For.
	connectionAddressKey = "rollcall.connection_address"

	// The names of the actions that refuse a caller from another network. They select the response.
	refuseAction = "rollcall-not-listed"
	askAction    = "rollcall-ask-password"

	realm = "restricted"
)

// markAddressSource returns the network filters that fill in the filter state for access lists.
func (b *Builder) markAddressSource(l Listener, fromTrustedProxy bool) []*listenerv3.Filter {
	if fromTrustedProxy {
		return []*listenerv3.Filter{b.markConnections(addressSourceKey, fromHeader)}
	}
	filters := []*listenerv3.Filter{b.markConnections(connectionAddressKey, "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%")}
	if !l.ProxyProtocol {
		return append(filters, b.markConnections(addressSourceKey, fromConnection))
	}
	// If the PROXY header has no address, Envoy keeps the proxy's own address and port.
	const stated, direct = "rollcall.stated_peer", "rollcall.direct_peer"
	source := fmt.Sprintf("%%CEL(filter_state['%s'] != filter_state['%s'] ? '%s' : '%s')%%", stated, direct, fromConnection, fromNowhere)
	return append(filters,
		b.markConnections(stated, "%DOWNSTREAM_REMOTE_ADDRESS%"),
		b.markConnections(direct, "%DOWNSTREAM_DIRECT_REMOTE_ADDRESS%"),
		b.markConnections(addressSourceKey, source))
}

// allowAccessLists adds the filters that RequireAccess turns on. It must be called just before allowLogins, whose filter
// removes a caller's own Remote-User. Without a route's settings, both filters refuse everyone.
func (b *Builder) allowAccessLists(manager *hcmv3.HttpConnectionManager) {
	b.prependFilter(manager, passwordFilter,
		&basicv3.BasicAuth{Users: inlineString("# Each route has its own."), ForwardUsernameHeader: "remote-user", Realm: realm})
	b.prependFilter(manager, networksFilter, &rbacv3.RBAC{Rules: &rulesv3.RBAC{Action: rulesv3.RBAC_ALLOW}})
	manager.HttpFilters[0].Disabled, manager.HttpFilters[1].Disabled = true, true

	challenge := &corev3.HeaderValue{Key: "www-authenticate", Value: `Basic realm="` + realm + `"`}
	manager.LocalReplyConfig.Mappers = append(manager.LocalReplyConfig.Mappers,
		&hcmv3.ResponseMapper{Filter: b.refusedBy(refuseAction), Body: inlineString("your address is not allowed\n")},
		&hcmv3.ResponseMapper{
			Filter:       b.refusedBy(askAction),
			StatusCode:   wrapperspb.UInt32(statusUnauthorized),
			Body:         inlineString("a password is required\n"),
			HeadersToAdd: []*corev3.HeaderValueOption{{Header: challenge}},
		})
}

// refusedBy matches the 403 of one action. Envoy sets the action's metadata only after the response has been mapped.
func (b *Builder) refusedBy(action string) *requestFilter {
	expression := b.Any(&celv3.ExpressionFilter{Expression: "response.code_details.endsWith('[" + action + "]')"})
	return allOf(refusedByEnvoy(), &requestFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_ExtensionFilter{
		ExtensionFilter: &accesslogv3.ExtensionFilter{
			Name:       "envoy.access_loggers.extension_filters.cel",
			ConfigType: &accesslogv3.ExtensionFilter_TypedConfig{TypedConfig: expression},
		},
	}})
}

// RequireAccess returns the routes that replace the given ones, and that pass on only the requests with a user's password or
// from one of the networks. A password that is sent must be right. hashes has each user's SHA-1 hash. The routes must be
// followed by a NoLoginRoute.
func (b *Builder) RequireAccess(routes []*routev3.Route, networks []netip.Prefix, hashes map[string][]byte) (guarded []*routev3.Route) {
	add := func(filter string, config proto.Message, adjust func(*routev3.Route)) {
		for _, route := range routes {
			route = proto.CloneOf(route)
			route.Match.FilterState = append(route.Match.FilterState, connectionHas(addressSourceKey, sourcePrefix))
			b.configureFilter(&route.TypedPerFilterConfig, identityFilter, filterOn())
			b.configureFilter(&route.TypedPerFilterConfig, filter, config)
			adjust(route)
			guarded = append(guarded, route)
		}
	}
	refusal := refuseAction
	if len(hashes) > 0 {
		refusal = askAction
		// Envoy accepts only "Basic", but no spelling may take a password to the application.
		isBasic := prefixMatcher("Basic ")
		isBasic.IgnoreCase = true
		add(passwordFilter, &basicv3.BasicAuthPerRoute{Users: htpasswd(hashes)}, func(route *routev3.Route) {
			route.RequestHeadersToRemove = append(route.RequestHeadersToRemove, "authorization")
			if len(networks) > 0 {
				route.Match.Headers = append(route.Match.Headers, HeaderMatcher("authorization", isBasic))
			}
		})
	}
	if len(networks) > 0 {
		add(networksFilter, &rbacv3.RBACPerRoute{Rbac: &rbacv3.RBAC{Matcher: b.callerIn(networks, refusal)}}, func(*routev3.Route) {})
	}
	return guarded
}

func htpasswd(hashes map[string][]byte) *corev3.DataSource {
	var lines []byte
	for _, name := range slices.Sorted(maps.Keys(hashes)) {
		lines = fmt.Appendf(lines, "%s:{SHA}%s\n", name, base64.StdEncoding.EncodeToString(hashes[name]))
	}
	return inlineString(string(lines))
}

type (
	predicate       = xdsmatcherv3.Matcher_MatcherList_Predicate
	singlePredicate = xdsmatcherv3.Matcher_MatcherList_Predicate_SinglePredicate
)

// callerIn allows the callers from the networks, and refuses all others with the named action. Unlike RBAC's policies, this
// matcher looks an address up in a trie, so a long list costs a request no more than a short one.
func (b *Builder) callerIn(networks []netip.Prefix, refusal string) *xdsmatcherv3.Matcher {
	isListed := &xdsmatcherv3.Matcher_MatcherList_Predicate_SinglePredicate_CustomMatch{
		CustomMatch: b.extension(&ipv3.Ip{CidrRanges: cidrRanges(networks), StatPrefix: networksFilter}),
	}
	equals := func(text string) *xdsmatcherv3.Matcher_MatcherList_Predicate_SinglePredicate_ValueMatch {
		exact := &xdsmatcherv3.StringMatcher{MatchPattern: &xdsmatcherv3.StringMatcher_Exact{Exact: text}}
		return &xdsmatcherv3.Matcher_MatcherList_Predicate_SinglePredicate_ValueMatch{ValueMatch: exact}
	}
	source := b.extension(&inputsv3.FilterStateInput{Key: addressSourceKey})
	return &xdsmatcherv3.Matcher{
		MatcherType: &xdsmatcherv3.Matcher_MatcherList_{MatcherList: &xdsmatcherv3.Matcher_MatcherList{
			Matchers: []*xdsmatcherv3.Matcher_MatcherList_FieldMatcher{
				b.allowIfAll(
					&singlePredicate{Input: source, Matcher: equals(fromConnection)},
					&singlePredicate{Input: b.extension(&inputsv3.FilterStateInput{Key: connectionAddressKey}), Matcher: isListed}),
				// An address from the header has port 0. Without a valid one, Envoy falls back to the proxy's own address and port.
				b.allowIfAll(
					&singlePredicate{Input: source, Matcher: equals(fromHeader)},
					&singlePredicate{Input: b.extension(&inputsv3.SourcePortInput{}), Matcher: equals("0")},
					&singlePredicate{Input: b.extension(&inputsv3.SourceIPInput{}), Matcher: isListed}),
			},
		}},
		OnNoMatch: b.rbacAction(refusal, rulesv3.RBAC_DENY),
	}
}

func (b *Builder) allowIfAll(conditions ...*singlePredicate) *xdsmatcherv3.Matcher_MatcherList_FieldMatcher {
	all := &xdsmatcherv3.Matcher_MatcherList_Predicate_PredicateList{}
	for _, c := range conditions {
		all.Predicate = append(all.Predicate, &predicate{MatchType: &xdsmatcherv3.Matcher_MatcherList_Predicate_SinglePredicate_{SinglePredicate: c}})
	}
	return &xdsmatcherv3.Matcher_MatcherList_FieldMatcher{
		Predicate: &predicate{MatchType: &xdsmatcherv3.Matcher_MatcherList_Predicate_AndMatcher{AndMatcher: all}},
		OnMatch:   b.rbacAction("listed", rulesv3.RBAC_ALLOW),
	}
}

func (b *Builder) rbacAction(name string, action rulesv3.RBAC_Action) *xdsmatcherv3.Matcher_OnMatch {
	config := b.extension(&rulesv3.Action{Name: name, Action: action})
	return &xdsmatcherv3.Matcher_OnMatch{OnMatch: &xdsmatcherv3.Matcher_OnMatch_Action{Action: config}}
}

// extension wraps a part of a matcher. Envoy finds it by its type, and only requires a name to be present.
func (b *Builder) extension(config proto.Message) *xdscorev3.TypedExtensionConfig {
	return &xdscorev3.TypedExtensionConfig{Name: string(proto.MessageName(config).Name()), TypedConfig: b.Any(config)}
}
