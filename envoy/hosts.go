package envoy

import (
	"net/http"
	"strings"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	rulesv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const (
	// These regular expressions match a request's Host header (its :authority) if it holds an IP address or a name,
	// with an optional port.
	ipAuthority = `([0-9]+\.[0-9]+\.[0-9]+\.[0-9]+|\[[0-9a-fA-F:.]+\])(:[0-9]+)?`
	// Require a numeric port, because routing strips everything after the last colon.
	nameAuthority = `[^:]+(:[0-9]+)?`
)

// restrictHosts makes manager accept only requests for the given certificate names or for IP addresses. The EDS
// servers' routes also expose every service under its own name. That is meant for internal callers, but anyone could
// send such a Host header.
func (b *builder) restrictHosts(manager *hcmv3.HttpConnectionManager, names []string) {
	allowed := []*rulesv3.Permission{authorityPermission(regexMatcher(ipAuthority))}
	if len(names) > 0 {
		allowed = append(allowed,
			&rulesv3.Permission{Rule: &rulesv3.Permission_AndRules{AndRules: &rulesv3.Permission_Set{
				Rules: []*rulesv3.Permission{authorityPermission(regexMatcher(nameAuthority)), anyHostPermission(names)},
			}}})
	}
	filter := &hcmv3.HttpFilter{Name: "envoy.filters.http.rbac",
		ConfigType: &hcmv3.HttpFilter_TypedConfig{TypedConfig: b.Any(&rbacv3.RBAC{
			Rules: &rulesv3.RBAC{Policies: map[string]*rulesv3.Policy{"hosts": {
				Permissions: allowed, Principals: []*rulesv3.Principal{{Identifier: &rulesv3.Principal_Any{Any: true}}},
			}}},
		})}}
	manager.HttpFilters = append([]*hcmv3.HttpFilter{filter}, manager.HttpFilters...)
	manager.LocalReplyConfig = misdirectedReplyConfig()
}

// anyHostPermission matches any of the names, with or without a port. It avoids a regular expression because Envoy
// rejects long ones.
func anyHostPermission(names []string) *rulesv3.Permission {
	var rules []*rulesv3.Permission
	for _, name := range names {
		withoutPort := &matcherv3.StringMatcher{
			IgnoreCase:   true,
			MatchPattern: &matcherv3.StringMatcher_Exact{Exact: name},
		}
		withPort := &matcherv3.StringMatcher{
			IgnoreCase:   true,
			MatchPattern: &matcherv3.StringMatcher_Prefix{Prefix: name + ":"},
		}
		if suffix, isWildcard := strings.CutPrefix(name, "*"); isWildcard {
			withoutPort.MatchPattern, withPort.MatchPattern = &matcherv3.StringMatcher_Suffix{
				Suffix: suffix,
			}, &matcherv3.StringMatcher_Contains{Contains: suffix + ":"}
		}
		rules = append(rules, authorityPermission(withoutPort), authorityPermission(withPort))
	}
	return &rulesv3.Permission{Rule: &rulesv3.Permission_OrRules{OrRules: &rulesv3.Permission_Set{Rules: rules}}}
}

func regexMatcher(text string) *matcherv3.StringMatcher {
	return &matcherv3.StringMatcher{
		MatchPattern: &matcherv3.StringMatcher_SafeRegex{SafeRegex: &matcherv3.RegexMatcher{Regex: text}},
	}
}

func authorityMatcher(m *matcherv3.StringMatcher) *routev3.HeaderMatcher {
	return &routev3.HeaderMatcher{
		Name:                 ":authority",
		HeaderMatchSpecifier: &routev3.HeaderMatcher_StringMatch{StringMatch: m},
	}
}

func authorityPermission(m *matcherv3.StringMatcher) *rulesv3.Permission {
	return &rulesv3.Permission{Rule: &rulesv3.Permission_Header{Header: authorityMatcher(m)}}
}

// misdirectedReplyConfig turns Envoy's own 403 responses, but not those of services, into 421. A browser that reused
// another host's connection then opens a new one (RFC 9110, section 15.5.20).
func misdirectedReplyConfig() *hcmv3.LocalReplyConfig {
	return &hcmv3.LocalReplyConfig{Mappers: []*hcmv3.ResponseMapper{{
		Filter: &accesslogv3.AccessLogFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_StatusCodeFilter{StatusCodeFilter: &accesslogv3.StatusCodeFilter{
			Comparison: &accesslogv3.ComparisonFilter{
				Value: &corev3.RuntimeUInt32{DefaultValue: http.StatusForbidden, RuntimeKey: "rollcall.refused"},
			},
		}}},
		StatusCode: wrapperspb.UInt32(http.StatusMisdirectedRequest),
		Body: &corev3.DataSource{
			Specifier: &corev3.DataSource_InlineString{
				InlineString: "this connection has no certificate for the host, or no such upgrade\n",
			},
		},
	}}}
}
