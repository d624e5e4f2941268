package envoyconfig

import (
	"net/netip"
	"slices"
	"strings"

	mutationv3 "github.com/envoyproxy/go-control-plane/envoy/config/common/mutation_rules/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	headersv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_mutation/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	uuidv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/request_id/uuid/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// The forwarding headers, in which a proxy tells an application about the original request.
const (
	// Envoy maintains these headers itself. It appends the caller's address to the first, and overwrites the second.
	envoyForwardingHeaders = "x-forwarded-for x-forwarded-proto"
	// Envoy passes these headers on unless it is told otherwise.
	otherForwardingHeaders = "forwarded x-forwarded-host x-forwarded-port x-forwarded-prefix x-forwarded-protocol " +
		"x-forwarded-scheme x-forwarded-server x-forwarded-ssl x-real-ip"
)

// handleForwardingHeaders decides which of a caller's forwarding headers reach the service. The first row that matches
// applies:
//
//	The listener                      Kept from a caller         Kept from a trusted proxy
//	is Public or has DistrustCallers  none                       all but X-Real-IP
//	has TrustedProxies                only X-Forwarded-For       all
//	carries calls between services    all but X-Forwarded-Proto
//
// The second row is for an Envoy whose node metadata lacks DistrustCallers, and whose listener must not change.
func (b *Builder) handleForwardingHeaders(manager *hcmv3.HttpConnectionManager, l Listener, fromTrustedProxy bool) {
	// Without this setting, Envoy would take any caller's address from X-Forwarded-For.
	manager.UseRemoteAddress = wrapperspb.Bool(true)
	if !l.Public || fromTrustedProxy {
		b.keepRequestID(manager)
	}
	distrustsCallers := l.Public || l.DistrustCallers
	if !distrustsCallers && len(l.TrustedProxies) == 0 {
		if l.KeepForwardedProto {
			trustLastHop(manager)
		}
		return
	}
	// CGI, WSGI and PHP do not tell underscores from hyphens. A proxy never writes those spellings, but it may pass them
	// on from its own callers, so they are removed even if the proxy is trusted.
	var remove []string
	for name := range strings.FieldsSeq(envoyForwardingHeaders + " " + otherForwardingHeaders) {
		remove = append(remove, spellings(name)[1:]...)
	}
	if fromTrustedProxy {
		trustLastHop(manager)
	} else {
		remove = append(remove, strings.Fields(otherForwardingHeaders)...)
	}
	var mutations []*mutationv3.HeaderMutation
	for _, name := range remove {
		mutations = append(mutations, &mutationv3.HeaderMutation{Action: &mutationv3.HeaderMutation_Remove{Remove: name}})
	}
	const (
		callerAddress = "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"
		overwrite     = corev3.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD
		addIfAbsent   = corev3.HeaderValueOption_ADD_IF_ABSENT
	)
	realIPAction := addIfAbsent
	switch {
	case distrustsCallers && fromTrustedProxy:
		// A CDN or a cloud's load balancer maintains X-Forwarded-For, but may pass on its visitor's X-Real-IP.
		realIPAction = overwrite
	case distrustsCallers:
		mutations = append(mutations, setHeader("x-forwarded-for", callerAddress, overwrite))
	}
	// X-Forwarded-Port is not set, because Envoy's own port is often not the one that the caller connected to.
	mutations = append(mutations,
		setHeader("x-forwarded-host", "%REQ(:AUTHORITY)%", addIfAbsent),
		setHeader("x-real-ip", callerAddress, realIPAction))
	b.prependFilter(manager, "rollcall.forwarding_headers",
		&headersv3.HeaderMutation{Mutations: &headersv3.Mutations{RequestMutations: mutations}})
}

// trustLastHop makes Envoy keep X-Forwarded-Proto, and take the caller's address from the end of X-Forwarded-For.
func trustLastHop(manager *hcmv3.HttpConnectionManager) { manager.XffNumTrustedHops = 1 }

// keepRequestID passes on a caller's X-Request-Id, by which services match their logs. A request without one still gets
// one.
func (b *Builder) keepRequestID(manager *hcmv3.HttpConnectionManager) {
	manager.PreserveExternalRequestId = true // With use_remote_address, Envoy takes every caller for an external one.
	// By default, Envoy stores its tracing decision in the version digit of a UUID, even if it does not trace.
	manager.RequestIdExtension = &hcmv3.RequestIDExtension{
		TypedConfig: b.Any(&uuidv3.UuidRequestIdConfig{PackTraceReason: wrapperspb.Bool(false)}),
	}
}

// spellings returns name, followed by every variant that has underscores in place of some hyphens. Envoy 1.36 cannot
// remove headers by pattern.
func spellings(name string) (all []string) {
	word, rest, hasHyphen := strings.Cut(name, "-")
	if !hasHyphen {
		return []string{name}
	}
	for _, tail := range spellings(rest) {
		all = append(all, word+"-"+tail, word+"_"+tail)
	}
	return all
}

func setHeader(name, value string, action corev3.HeaderValueOption_HeaderAppendAction) *mutationv3.HeaderMutation {
	return &mutationv3.HeaderMutation{Action: &mutationv3.HeaderMutation_Append{Append: &corev3.HeaderValueOption{
		Header:       &corev3.HeaderValue{Key: name, Value: value},
		AppendAction: action,
	}}}
}

// cidrRanges converts networks for a filter chain match. Envoy rejects a network that is listed twice. It also uses /0
// for the chain that has no networks, so /0 is given as its two halves.
func cidrRanges(networks []netip.Prefix) (ranges []*corev3.CidrRange) {
	var distinct []netip.Prefix
	for _, network := range networks {
		switch {
		case network.Bits() > 0:
			distinct = append(distinct, network.Masked())
		case network.Addr().Is4():
			distinct = append(distinct, netip.MustParsePrefix("0.0.0.0/1"), netip.MustParsePrefix("128.0.0.0/1"))
		default:
			distinct = append(distinct, netip.MustParsePrefix("::/1"), netip.MustParsePrefix("8000::/1"))
		}
	}
	slices.SortFunc(distinct, netip.Prefix.Compare)
	for _, network := range slices.Compact(distinct) {
		ranges = append(ranges, &corev3.CidrRange{
			AddressPrefix: network.Addr().String(),
			PrefixLen:     wrapperspb.UInt32(uint32(network.Bits())), // #nosec G115 -- from 1 to 128
		})
	}
	return ranges
}
