package api

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"
)

func TestTimeMayHaveASpaceInPlaceOfTheTButNeedsAnOffset(t *testing.T) {
	until := time.Now().Add(24 * time.Hour).In(time.FixedZone("", 2*60*60))
	stored := `"until":"` + until.UTC().Format(time.RFC3339) + `"`
	for layout, want := range map[string]struct{ status, overrides int }{
		time.DateTime + "Z07:00": {http.StatusOK, 2},
		time.DateTime:            {http.StatusBadRequest, 0},
	} {
		r, text := newRig(t), until.Format(layout)
		r.must(want.status, http.MethodPut, "/declared/127.0.0.1", `{"services":{"myservice":{"near":"zone","until":"`+text+`"}}}`)
		r.must(want.status, http.MethodPut, "/edsservice/myservice?until="+url.QueryEscape(text),
			`{"hosts":[{"ip_address":"127.0.0.1","port":8081}]}`)
		r.must(want.status, http.MethodGet, "/timeline?since="+url.QueryEscape(text), "")
		if got := r.must(http.StatusOK, http.MethodGet, "/overrides", "").body; strings.Count(got, stored) != want.overrides {
			t.Errorf("%s: got %s, want %d overrides with %s", text, got, want.overrides, stored)
		}
	}
}
