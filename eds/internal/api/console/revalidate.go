package console

import (
	"net/http"
	"strings"
)

// withRevalidation makes browsers revalidate cached files, because an upgrade replaces all of them. It also translates
// ETags: statigz writes and compares them without the quotes that RFC 9110 requires, and proxies do not handle unquoted
// ETags reliably.
func withRevalidation(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-cache")
		// A compressing proxy turns the ETag into a weak one.
		clientETag := strings.Trim(strings.TrimPrefix(r.Header.Get("If-None-Match"), "W/"), `"`)
		if clientETag != "" {
			r = r.Clone(r.Context())
			r.Header.Set("If-None-Match", clientETag)
		}
		q := etagQuoter{w, clientETag}
		next.ServeHTTP(q, r)
		q.quote() // This covers responses without a body.
	})
}

// etagQuoter is an http.ResponseWriter that adds quotes to the response's ETag.
type etagQuoter struct {
	http.ResponseWriter
	clientETag string // The ETag from If-None-Match, without quotes.
}

func (q etagQuoter) quote() {
	if tag := q.Header().Get("ETag"); tag != "" && !strings.HasSuffix(tag, `"`) {
		q.Header().Set("ETag", `"`+tag+`"`)
	}
}

// WriteHeader implements http.ResponseWriter.
func (q etagQuoter) WriteHeader(status int) {
	if status == http.StatusNotModified {
		q.Header().Set("ETag", q.clientETag)
	}
	q.quote()
	q.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter. It quotes the ETag too, because a handler need not call WriteHeader first.
func (q etagQuoter) Write(body []byte) (int, error) {
	q.quote()
	return q.ResponseWriter.Write(body)
}
