package envoyconfig

import (
	"crypto/sha256"
	"encoding/hex"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	sessionv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/stateful_session/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	cookiev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/http/stateful_session/cookie/v3"
	httptypev3 "github.com/envoyproxy/go-control-plane/envoy/type/http/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const sessionFilter = "envoy.filters.http.stateful_session"

// allowStickySessions adds the filter that AddStickySession configures. The filter has no effect on other routes. It is
// added even if no service is sticky, because adding it later would make Envoy drain the listener's connections.
func (b *Builder) allowStickySessions(manager *hcmv3.HttpConnectionManager) {
	b.prependFilter(manager, sessionFilter, &sessionv3.StatefulSession{})
}

// SessionCookie returns the name of a service's cookie. Each service has its own, because several can share a host. It
// is a hash, because a service's name may contain characters that a cookie's may not.
func SessionCookie(service string) string {
	sum := sha256.Sum256([]byte(service))
	return "rollcall-" + hex.EncodeToString(sum[:4])
}

// AddStickySession adds the filter settings with which a route, or a share of one, keeps each caller on one endpoint of
// a service. Envoy ignores a cookie unless its address is that of a healthy endpoint in the route's cluster.
func (b *Builder) AddStickySession(byFilter *map[string]*anypb.Any, service string) {
	cookie := &cookiev3.CookieBasedSessionState{Cookie: &httptypev3.Cookie{Name: SessionCookie(service), Path: "/"}}
	b.configureFilter(byFilter, sessionFilter, &sessionv3.StatefulSessionPerRoute{
		Override: &sessionv3.StatefulSessionPerRoute_StatefulSession{StatefulSession: &sessionv3.StatefulSession{
			SessionState: &corev3.TypedExtensionConfig{
				Name:        "envoy.http.stateful_session.cookie",
				TypedConfig: b.Any(cookie),
			},
		}},
	})
}

// The retry budget. It also covers connection failures, so the minimum must leave room to retry all the requests that
// were in flight at an endpoint when it crashed.
const (
	retryBudgetPercent = 20
	minRetryBudget     = 100
)

// LimitRetries limits a cluster's concurrent retries to a share of its active requests. An overloaded service often
// responds with the very statuses that are retried, and would otherwise get every request four times.
func LimitRetries(c *clusterv3.Cluster) {
	limits := c.GetCircuitBreakers().GetThresholds()[0]
	limits.MaxRetries, limits.RetryBudget = nil, &clusterv3.CircuitBreakers_Thresholds_RetryBudget{
		BudgetPercent:       &typev3.Percent{Value: retryBudgetPercent},
		MinRetryConcurrency: wrapperspb.UInt32(minRetryBudget),
	}
}
