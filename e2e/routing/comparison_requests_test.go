package routing

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// comparedRequests is the table of requests that are sent both directly and through every kind of listener.
var comparedRequests = slices.Concat(methodRequests(), statusRequests(), targetRequests(), headerRequests, bodyRequests,
	earlyResponseRequests, upgradeRequests, malformedResponseRequests())

// largeBody exceeds the window of an outside caller, and what Envoy keeps for a retry.
var largeBody = strings.Repeat("0123456789abcdef", 3<<20/16)

func methodRequests() (all []comparedRequest) {
	for method := range strings.FieldsSeq("GET HEAD OPTIONS DELETE TRACE POST PURGE MKCOL LIST") {
		all = append(all, comparedRequest{name: method, method: method})
	}
	for method := range strings.FieldsSeq("POST PUT PATCH DELETE GET PROPFIND REPORT") {
		all = append(all, comparedRequest{name: method + " with a body", method: method, body: `{"a":1}`})
	}
	return all
}

func statusRequests() (all []comparedRequest) {
	for _, status := range []int{201, 204, 206, 301, 307, 400, 401, 403, 404, 418, 429, 500, 502, 503, 504} {
		all = append(all, comparedRequest{name: fmt.Sprint("status ", status), respond: respondWith(status, nil, "why")})
	}
	// net/http removes the content type of this response only over HTTP/1.1.
	notModified := respondWith(http.StatusNotModified, http.Header{"Content-Type": nil}, "")
	return append(all, comparedRequest{name: "status 304", respond: notModified})
}

func targetRequests() (all []comparedRequest) {
	for _, target := range []string{
		"/a%2Fb", "/a//b/", "/a/..%2Fb", "/caf%C3%A9%20x", "/a;v=1/@b:c,d+e", "/?to=/a/../b&x=%2f+y&x=[1]", "/?", "/%7Euser",
		"/" + strings.Repeat("x", 16<<10), "/a/../b", "/a/./b",
	} {
		all = append(all, comparedRequest{name: fmt.Sprintf("target %.30s", target), target: target})
	}
	return append(all, comparedRequest{name: "a port", hostSuffix: ":8443"}, comparedRequest{name: "a dot", hostSuffix: "."})
}

var headerRequests = []comparedRequest{
	{name: "a browser's headers", header: http.Header{
		"Accept": {"text/html, */*;q=0.8"}, "Accept-Encoding": {"gzip, br"}, "Accept-Language": {"de, en;q=0.5"},
		"Authorization": {"Bearer abc"}, "Cache-Control": {"no-cache"}, "Cookie": {"a=1; b=2"}, "If-None-Match": {`W/"1"`},
		"Origin": {"https://example.test"}, "Range": {"bytes=0-9"}, "Referer": {"https://example.test/a?b"},
		"Sec-Fetch-Mode": {"cors"},
	}},
	{name: "unusual request headers", header: http.Header{
		"X-Repeated": {"1", "2"}, "X-Empty": {""}, "X_api_key": {"1"}, "X-Name": {"Zoë"}, "X-Long": {strings.Repeat("x", 50<<10)},
	}},
	{name: "tracing headers", header: http.Header{
		"X-Request-Id": {"6f1c7b0e-8f0a-9b53-9a55-0c7b7e6f2a11"}, "X-B3-Traceid": {"80f198ee56343ba8"},
		"Traceparent": {"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}, "Baggage": {"a=1"},
	}},
	{name: "a proxy's headers", header: http.Header{
		"X-Forwarded-For": {"192.0.2.1"}, "X-Forwarded-Proto": {"https"}, "X-Forwarded-Host": {"example.test"},
		"X-Real-Ip": {"192.0.2.1"}, "Forwarded": {"for=192.0.2.1"}, "Via": {"1.1 cache"}, "X-Envoy-Max-Retries": {"9"},
	}},
	{
		name: "headers of the connection", needsHTTP1Caller: true, needsHTTP1Service: true,
		header:  http.Header{"Connection": {"keep-alive"}, "Keep-Alive": {"timeout=5"}, "Te": {"gzip"}},
		respond: respondWith(http.StatusOK, http.Header{"Connection": {"keep-alive"}, "Keep-Alive": {"timeout=5"}}, "hello"),
	},
	{
		name: "the spelling of names", header: http.Header{mixedCaseHeader: {"1"}},
		respond:          respondWith(http.StatusOK, http.Header{mixedCaseHeader: {"1"}}, ""),
		needsHTTP1Caller: true, needsHTTP1Service: true,
	},
	{name: "common response headers", respond: respondWith(http.StatusOK, http.Header{
		"Access-Control-Allow-Origin": {"*"}, "Cache-Control": {"private", "max-age=60"}, "Content-Encoding": {"gzip"},
		"Content-Disposition": {`attachment; filename="Zoë.txt"`}, "Content-Security-Policy": {"default-src 'self'"},
		"Etag": {`"1"`}, "Location": {"http://127.0.0.1/a"}, "Retry-After": {"1"}, "Server": {"gunicorn"},
		"Set-Cookie": {"a=1; Expires=Thu, 01 Jan 2099 00:00:00 GMT", "b=2; Secure"}, "Vary": {"Accept", "Cookie"},
		"Strict-Transport-Security": {"max-age=60"}, "Www-Authenticate": {"Basic", "Bearer"}, "X-Request-Id": {"1"},
		"Link": {strings.Repeat("x", 50<<10)},
	}, "not really compressed")},
	{name: "no date or content type", respond: respondWith(http.StatusOK, http.Header{"Date": nil, "Content-Type": nil}, "<p>")},
}

var bodyRequests = []comparedRequest{
	{name: "a large upload", body: largeBody},
	{name: "an upload of unknown length", body: largeBody, isChunked: true},
	{name: "a large download", respond: respondWith(http.StatusOK, nil, largeBody)},
	{name: "a response that breaks off", respond: func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, largeBody)
		panic(http.ErrAbortHandler)
	}, method: http.MethodPost},
	{
		name: "gRPC-Web", body: "\x00\x00\x00\x00\x00", header: http.Header{"Content-Type": {grpcWebType}}, needsHTTP1Service: true,
		respond: respondWith(http.StatusOK, http.Header{"Content-Type": {grpcWebType}}, "\x80\x00\x00\x00\x0fgrpc-status:0\r\n"),
	},
	{
		name: "trailers", body: "hello", isChunked: true, header: http.Header{"Te": {"trailers"}},
		trailer: http.Header{"X-Checksum": {"1"}},
		respond: func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Trailer", "X-Checksum")
			_, _ = io.WriteString(w, "hello")
			_ = http.NewResponseController(w).Flush()
			w.Header().Set("X-Checksum", "2")
		},
	},
}

var earlyResponseRequests = []comparedRequest{
	{
		name: "a refusal during the upload", body: "the beginning", unsentBytes: 8 << 20, isAnsweredEarly: true,
		respond: respondWith(http.StatusRequestEntityTooLarge, nil, "too large"),
	},
	{name: "100-continue", body: "hello", header: http.Header{"Expect": {"100-continue"}}},
	{
		name: "100-continue and a refusal", body: "hello", header: http.Header{"Expect": {"100-continue"}}, isAnsweredEarly: true,
		respond: respondWith(http.StatusForbidden, nil, "forbidden"),
	},
	{name: "early hints", respond: func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Link", "</style.css>; rel=preload")
		w.WriteHeader(http.StatusEarlyHints)
		_, _ = io.WriteString(w, "hello")
	}},
}

var upgradeRequests = []comparedRequest{
	upgradeRequest("a WebSocket", "websocket", acceptUpgrade),
	upgradeRequest("a refused WebSocket", "websocket", respondWith(http.StatusForbidden, nil, "forbidden")),
	upgradeRequest("an offer of TLS", "TLS/1.2", nil),
	upgradeRequest("an offer of h2c", "h2c", nil),
	upgradeRequest("another upgrade", "SPDY/3.1", acceptUpgrade),
}

func upgradeRequest(name, protocol string, respond http.HandlerFunc) comparedRequest {
	return comparedRequest{name: name, respond: respond, needsHTTP1Caller: true, header: http.Header{
		"Connection": {"Upgrade"}, "Upgrade": {protocol}, "Sec-Websocket-Protocol": {"chat"},
	}}
}

// upgradedMessage is what the caller sends after an upgrade. The application sends it back and closes the connection.
const upgradedMessage = "ping"

func acceptUpgrade(w http.ResponseWriter, r *http.Request) {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	defer conn.Close()
	fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\n%sConnection: Upgrade\r\nUpgrade: %s\r\n\r\n",
		rawResponseHeaders, r.Header.Get("Upgrade"))
	_, _ = io.CopyN(conn, buffered, int64(len(upgradedMessage)))
}

const rawResponseHeaders = applicationHeader + ": yes\r\nDate: Thu, 01 Jan 2026 00:00:00 GMT\r\n"

// malformedResponseRequests get responses that break the rules of HTTP/1.1, but that many callers accept.
func malformedResponseRequests() (all []comparedRequest) {
	for _, response := range []struct{ name, status, rest string }{
		{"two lengths", "200 OK", "Content-Length: 2\r\nContent-Length: 2\r\n\r\nok"},
		{"a chunked 204", "204 No Content", "Transfer-Encoding: chunked\r\n\r\n"},
		{"a space in a name", "200 OK", "X Name: 1\r\nContent-Length: 2\r\n\r\nok"},
	} {
		all = append(all, comparedRequest{
			name: "malformed: " + response.name, needsHTTP1Caller: true, needsHTTP1Service: true,
			respond: func(w http.ResponseWriter, _ *http.Request) {
				if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
					fmt.Fprintf(conn, "HTTP/1.1 %s\r\nConnection: close\r\n%s%s", response.status, rawResponseHeaders, response.rest)
					_ = conn.Close()
				}
			},
		})
	}
	return all
}

func respondWith(status int, header http.Header, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		maps.Copy(w.Header(), header)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}
