package console

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func ask(h http.Handler, method, path string, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, path, nil)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func TestStaticFileRequestReturns304IfItsETagMatches(t *testing.T) {
	for path, h := range map[string]http.Handler{
		"/console/app.js":     Files(http.NotFoundHandler()),
		"/api/swagger-ui.css": APIFiles(http.NotFoundHandler()),
		"/console/icon.svg":   Files(http.NotFoundHandler()),
	} {
		for _, accepts := range []string{"gzip", ""} {
			first := ask(h, "GET", path, "Accept-Encoding", accepts)
			tag := first.Result().Header.Get("ETag") // Result has the headers as they were sent to the client.
			if first.Code != 200 || len(tag) < 4 || tag[0] != '"' || tag[len(tag)-1] != '"' || tag[1] == '"' {
				t.Errorf("%s: status %d, ETag %s", path, first.Code, tag)
			}
			if head := ask(h, "HEAD", path, "Accept-Encoding", accepts); head.Header().Get("ETag") != tag {
				t.Errorf("%s: HEAD has ETag %s", path, head.Header().Get("ETag"))
			}
			for _, known := range []string{tag, "W/" + tag} {
				if again := ask(h, "GET", path, "Accept-Encoding", accepts, "If-None-Match", known); again.Code != 304 || again.Body.Len() > 0 || again.Header().Get("ETag") != tag {
					t.Errorf("%s: with %s status %d, %d bytes", path, known, again.Code, again.Body.Len())
				}
			}
			if other := ask(h, "GET", path, "Accept-Encoding", accepts, "If-None-Match", `"other"`); other.Code != 200 || other.Body.Len() == 0 {
				t.Errorf("%s: the status with a different ETag is %d, want 200 with a body", path, other.Code)
			}
		}
	}
}

func TestSwaggerUIDirectoryRedirectsToTheAPIPage(t *testing.T) {
	if got := ask(APIFiles(http.NotFoundHandler()), "GET", APIPrefix); got.Code != http.StatusFound || got.Header().Get("Location") != "/api" {
		t.Errorf("status %d, Location %s", got.Code, got.Header().Get("Location"))
	}
}
