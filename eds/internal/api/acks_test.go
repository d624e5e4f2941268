package api

import (
	"net/http"
	"strings"
	"testing"
)

func TestChangeIsReportedAsUnackedUntilTheClientAcksIt(t *testing.T) {
	r := newRig(t)
	const host = "/edsservice/myservice/hosts/127.0.0.1:8081"
	expect := func(when, counts string) {
		t.Helper()
		for _, path := range []string{"/edsservice/myservice", host, "/why/myservice/127.0.0.1:8081"} {
			if got := r.must(http.StatusOK, http.MethodGet, path, ""); !strings.Contains(got.body, counts) {
				t.Errorf("%s, GET %s lacks %s: %s", when, path, counts, got.body)
			}
		}
	}
	version := r.poll(r.poll(""))
	expect("before any change", `"have":1,"of":1`)

	for _, change := range []string{`{"state":"drain"}`, `{"state":null}`} {
		r.must(http.StatusOK, http.MethodPatch, host, change)
		expect("before the push of "+change, `"have":0,"of":1`)
		r.discovery.Update(r.registry.Snapshot())
		expect("after the push of "+change, `"have":0,"of":1`)
		version = r.poll(r.poll(version))
		expect("after the acknowledgement of "+change, `"have":1,"of":1`)
	}
}
