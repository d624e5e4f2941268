package problem

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestProblemIsWrittenAsADocument(t *testing.T) {
	for status, retry := range map[int]string{400: "", 429: "1", 503: "1"} {
		w := httptest.NewRecorder()
		Errorf(status, "weight is %d & <too large>\xff", 7).Write(w)
		const want = `,"detail":"weight is 7 & <too large>` + "\ufffd\"}\n" // U+FFFD replaces invalid UTF-8.
		got := w.Body.String()
		if w.Code != status || w.Header().Get("Content-Type") != contentType || w.Header().Get("Retry-After") != retry || !strings.HasSuffix(got, want) {
			t.Errorf("%d: %d %v %s", status, w.Code, w.Header(), got)
		}
	}
}
