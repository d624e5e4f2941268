package routing

import (
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

// parentSegment matches a path that has a ".." segment in any spelling that an application may resolve: with escaped
// dots or slashes, with backslashes, or with a parameter as in "..;x". \C matches any byte, whereas a dot would let a
// path with invalid UTF-8 through.
const parentSegment = `(?i)\C*(/|\\|%2f|%5c)(\.|%2e){2}((/|\\|%2f|%5c|;)\C*)?`

const statusBadRequest = 400

// prefixGuard returns the route that stops a request from leaving a prefix, as /api/..%2Fprivate would. Listeners
// normalize only the segments between literal slashes. Rejecting or decoding every escaped slash is not an option,
// because GitLab and npm use them in names.
func prefixGuard(prefix string) *routev3.Route {
	return &routev3.Route{
		Match: &routev3.RouteMatch{
			// This matcher sees the path without the query, in which ".." is harmless.
			PathSpecifier: &routev3.RouteMatch_SafeRegex{SafeRegex: &matcherv3.RegexMatcher{Regex: parentSegment}},
			Headers: []*routev3.HeaderMatcher{envoyconfig.HeaderMatcher(":path",
				&matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Prefix{Prefix: prefix + "/"}})},
		},
		Action: &routev3.Route_DirectResponse{DirectResponse: &routev3.DirectResponseAction{
			Status: statusBadRequest,
			Body: &corev3.DataSource{
				Specifier: &corev3.DataSource_InlineString{InlineString: "the path must not contain a .. segment\n"},
			},
		}},
	}
}
