package envoyconfig

import (
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
)

// This file changes the 5xx responses that Envoy generates itself. Those of services never pass through a response mapper.
// Envoy applies only the first mapper that matches, so each mapper for a 5xx must add the errorHeaders itself.

// requestIDPlaceholder stands for the request's ID in an error page.
const requestIDPlaceholder = "{{request_id}}"

// errorHeaders lets a caller quote the request's ID, and keeps the response out of caches. Envoy's own responses get their
// route's headers too, and a browser would keep a 503 for as long as a Cache-Control among those allows.
func errorHeaders() []*corev3.HeaderValueOption {
	const overwrite = corev3.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD
	return []*corev3.HeaderValueOption{
		{Header: &corev3.HeaderValue{Key: "x-request-id", Value: shortIDCommand}, AppendAction: overwrite},
		{Header: &corev3.HeaderValue{Key: "cache-control", Value: "no-store"}, AppendAction: overwrite},
	}
}

// addErrorHeaders must be called after all other mappers for a 5xx have been added.
func addErrorHeaders(replies *hcmv3.LocalReplyConfig) {
	for _, mapper := range replies.Mappers {
		if mapper.GetStatusCode().GetValue() >= statusInternalError {
			mapper.HeadersToAdd = errorHeaders()
		}
	}
	replies.Mappers = append(replies.Mappers,
		&hcmv3.ResponseMapper{Filter: statusAtLeast(statusInternalError), HeadersToAdd: errorHeaders()})
}

// addErrorPage gives browsers a page instead of Envoy's text for the statuses 502 to 504.
//
// Envoy cannot escape HTML, so the page shows only an ID without special characters. Envoy's own IDs have none, but a trusted
// proxy may pass on an ID that its caller chose.
func addErrorPage(replies *hcmv3.LocalReplyConfig, page string, fromTrustedProxy bool) {
	hasPlainID := hasHeader(HeaderMatcher("x-request-id", RegexMatcher(`[-.0-9A-Z_a-z]+`)))
	replies.Mappers = append(replies.Mappers, pageReply(allOf(needsErrorPage(), hasPlainID), page, shortIDCommand))
	if fromTrustedProxy {
		replies.Mappers = append(replies.Mappers, pageReply(needsErrorPage(), page, "unknown"))
	}
}

func needsErrorPage() *requestFilter {
	return allOf(
		statusAtLeast(statusBadGateway),
		statusAtMost(statusGatewayTimeout),
		hasHeader(HeaderMatcher("accept", containsMatcher("text/html"))), // Turbo lists it second when it submits a form.
		lacksHeader("content-type", prefixMatcher("application/grpc")),
		lacksHeader(":path", prefixMatcher(challengePath)),
	)
}

// pageReply returns a mapper that sends page, with the format string id in place of each requestIDPlaceholder.
func pageReply(filter *requestFilter, page, id string) *hcmv3.ResponseMapper {
	// A single % would begin a command. The page is given as bytes, because YAML does not allow every character.
	escaped := strings.NewReplacer("%", "%%", requestIDPlaceholder, id).Replace(page)
	format := textFormat(&corev3.DataSource{Specifier: &corev3.DataSource_InlineBytes{InlineBytes: []byte(escaped)}})
	format.ContentType = "text/html; charset=utf-8"
	return &hcmv3.ResponseMapper{Filter: filter, BodyFormatOverride: format, HeadersToAdd: errorHeaders()}
}
