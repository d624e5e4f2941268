package envoyconfig

import (
	"strings"

	rulesv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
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
func (b *Builder) restrictHosts(manager *hcmv3.HttpConnectionManager, names []string) {
	allowed := []*rulesv3.Permission{authorityPermission(RegexMatcher(ipAuthority))}
	if len(names) > 0 {
		allowed = append(allowed,
			&rulesv3.Permission{Rule: &rulesv3.Permission_AndRules{AndRules: &rulesv3.Permission_Set{
				Rules: []*rulesv3.Permission{authorityPermission(RegexMatcher(nameAuthority)), anyHostPermission(names)},
			}}})
	}
	b.prependFilter(manager, "envoy.filters.http.rbac", &rbacv3.RBAC{
		Rules: &rulesv3.RBAC{Policies: map[string]*rulesv3.Policy{"hosts": {
			Permissions: allowed, Principals: []*rulesv3.Principal{{Identifier: &rulesv3.Principal_Any{Any: true}}},
		}}},
	})
	manager.LocalReplyConfig.Mappers = append(manager.LocalReplyConfig.Mappers, misdirectedReply())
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

func authorityPermission(m *matcherv3.StringMatcher) *rulesv3.Permission {
	return &rulesv3.Permission{Rule: &rulesv3.Permission_Header{Header: HeaderMatcher(":authority", m)}}
}
