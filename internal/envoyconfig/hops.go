package envoyconfig

import (
	"strings"

	mutationv3 "github.com/envoyproxy/go-control-plane/envoy/config/common/mutation_rules/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	rulesv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	headersv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_mutation/v3"
	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const (
	// hopsHeader gains one hopMark at each hop, because Envoy cannot add numbers. Envoy's own X-Forwarded-For would not
	// do, because Caddy replaces it.
	hopsHeader = "x-rollcall-hops"
	hopMark    = "x"
	maxHops    = 8
)

// limitHops ends the loop that arises when a proxy passes on its caller's Host, which leads back to that proxy.
//
// The status is not 508 (Loop Detected), because an outsider can send the header through a proxy, and a 5xx would count
// against the proxy's endpoints. A 5xx might also be retried at every hop.
func (b *Builder) limitHops(manager *hcmv3.HttpConnectionManager) {
	count := setHeader(hopsHeader, "%REQ("+hopsHeader+")%"+hopMark, corev3.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD)
	b.prependFilter(manager, "rollcall.count_hops",
		&headersv3.HeaderMutation{Mutations: &headersv3.Mutations{RequestMutations: []*mutationv3.HeaderMutation{count}}})

	atLimit := HeaderMatcher(hopsHeader,
		&matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Suffix{Suffix: strings.Repeat(hopMark, maxHops)}})
	b.prependFilter(manager, "rollcall.limit_hops", &rbacv3.RBAC{Rules: &rulesv3.RBAC{
		Action: rulesv3.RBAC_DENY,
		Policies: map[string]*rulesv3.Policy{"hops": {
			Permissions: []*rulesv3.Permission{{Rule: &rulesv3.Permission_Header{Header: atLimit}}},
			Principals:  []*rulesv3.Principal{{Identifier: &rulesv3.Principal_Any{Any: true}}},
		}},
	}})
	manager.LocalReplyConfig.Mappers = append(manager.LocalReplyConfig.Mappers, &hcmv3.ResponseMapper{
		Filter:     refusedByEnvoy(),
		StatusCode: wrapperspb.UInt32(statusMisdirectedRequest),
		Body:       inlineString("this request is in a loop: a proxy must set Host to the name of the service that it calls\n"),
	})
}
