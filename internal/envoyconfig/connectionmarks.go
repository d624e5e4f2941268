package envoyconfig

import (
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	statevaluev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/set_filter_state/v3"
	setstatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/set_filter_state/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
)

// All Envoys get the same routes, but their listeners differ. A listener therefore marks its connections in their filter
// state, which no caller can influence, and a route that depends on the listener matches only marked connections.

// markConnections returns the network filter that sets key to value in each connection's filter state.
func (b *Builder) markConnections(key, value string) *listenerv3.Filter {
	config := &setstatev3.Config{OnNewConnection: []*statevaluev3.FilterStateValue{{
		Key:        &statevaluev3.FilterStateValue_ObjectKey{ObjectKey: key},
		FactoryKey: "envoy.string",
		Value:      &statevaluev3.FilterStateValue_FormatString{FormatString: textFormat(inlineString(value))},
	}}}
	return &listenerv3.Filter{
		Name:       "envoy.filters.network.set_filter_state",
		ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: b.Any(config)},
	}
}

// connectionHas matches the connections on which markConnections has set key to a value that contains part.
func connectionHas(key, part string) *matcherv3.FilterStateMatcher {
	return &matcherv3.FilterStateMatcher{
		Key: key,
		Matcher: &matcherv3.FilterStateMatcher_StringMatch{StringMatch: &matcherv3.StringMatcher{
			MatchPattern: &matcherv3.StringMatcher_Contains{Contains: part},
		}},
	}
}
