package envoyconfig

import (
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
)

// requestFilter selects the requests to which a log or a response mapper applies.
type requestFilter = accesslogv3.AccessLogFilter

func allOf(filters ...*requestFilter) *requestFilter {
	return &requestFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_AndFilter{AndFilter: &accesslogv3.AndFilter{Filters: filters}}}
}

func anyOf(filters ...*requestFilter) *requestFilter {
	return &requestFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_OrFilter{OrFilter: &accesslogv3.OrFilter{Filters: filters}}}
}

func statusAtLeast(status uint32) *requestFilter {
	return compareStatus(accesslogv3.ComparisonFilter_GE, status)
}

func statusAtMost(status uint32) *requestFilter {
	return compareStatus(accesslogv3.ComparisonFilter_LE, status)
}

func compareStatus(op accesslogv3.ComparisonFilter_Op, status uint32) *requestFilter {
	return &requestFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_StatusCodeFilter{
		StatusCodeFilter: &accesslogv3.StatusCodeFilter{Comparison: &accesslogv3.ComparisonFilter{
			Op:    op,
			Value: &corev3.RuntimeUInt32{DefaultValue: status, RuntimeKey: "rollcall.unused"},
		}},
	}}
}

func hasAnyFlag(responseFlags ...string) *requestFilter {
	return &requestFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_ResponseFlagFilter{
		ResponseFlagFilter: &accesslogv3.ResponseFlagFilter{Flags: responseFlags},
	}}
}

func hasHeader(header *routev3.HeaderMatcher) *requestFilter {
	return &requestFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_HeaderFilter{
		HeaderFilter: &accesslogv3.HeaderFilter{Header: header},
	}}
}

// lacksHeader selects the requests in which the named header is missing or does not satisfy m.
func lacksHeader(name string, m *matcherv3.StringMatcher) *requestFilter {
	header := HeaderMatcher(name, m)
	header.InvertMatch, header.TreatMissingHeaderAsEmpty = true, true
	return hasHeader(header)
}

func prefixMatcher(prefix string) *matcherv3.StringMatcher {
	return &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Prefix{Prefix: prefix}}
}

// containsMatcher ignores case.
func containsMatcher(part string) *matcherv3.StringMatcher {
	return &matcherv3.StringMatcher{IgnoreCase: true, MatchPattern: &matcherv3.StringMatcher_Contains{Contains: part}}
}
