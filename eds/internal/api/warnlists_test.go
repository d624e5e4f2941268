package api

import (
	"net/http"
	"strings"
	"testing"
)

func TestListedHostWithTheTagZoneButNoZoneGetsAWarning(t *testing.T) {
	for tags, want := range map[string]int{`{"zone":"a"}`: 1, `{"zone":"dmz","az":"a"}`: 0, `{"region":"eu"}`: 0} {
		list := `{"hosts":[{"ip_address":"127.0.0.1","port":9000,"tags":` + tags + `}]}`
		for _, write := range []struct{ method, path, body string }{
			{http.MethodPost, "/edsservice/myservice", list},
			{http.MethodPut, "/edsservice/myservice", list},
			{http.MethodPut, "/declared/127.0.0.1", `{"services":{"myservice":{"merge":` + list + `}}}`},
			{http.MethodPut, "/declared/127.0.0.1?dry_run=true", `{"services":{"myservice":{"pin":` + list + `}}}`},
		} {
			got := newRig(t).do(write.method, write.path, write.body)
			if got.status >= 300 || strings.Count(got.body, `use the tag \"az\"`) != want {
				t.Errorf("%v: got %s, want %d warnings about az", write, got.body, want)
			}
		}
	}
}
