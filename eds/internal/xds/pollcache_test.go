package xds

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
)

func TestIdenticalRESTRequestBodiesAreDecodedOnlyOnce(t *testing.T) {
	var r pollCache
	for name, tt := range map[string]struct {
		body string
		kept bool
	}{
		"a typical poll":    {pollBody("x", "web", "api"), true},
		"a NACK":            {`{"resource_names":["web"],"error_detail":{"message":"no"}}`, false},
		"no resource names": {`{"resource_names":[]}`, false},
		"an oversized poll": {pollBody("x", strings.Repeat("a", maxCachedPollSize)), false},
	} {
		t.Run(name, func(t *testing.T) {
			want, err := decodePoll([]byte(tt.body), assignment.TypeURL)
			first, err1 := r.decode([]byte(tt.body), assignment.TypeURL)
			again, err2 := r.decode([]byte(tt.body), assignment.TypeURL)
			third, _ := r.decode([]byte(tt.body), assignment.TypeURL)
			if fmt.Sprint(err) != fmt.Sprint(err1) || fmt.Sprint(err) != fmt.Sprint(err2) {
				t.Errorf("errors are %v and %v, want %v", err1, err2, err)
			}
			if kept := err == nil && again == third; kept != tt.kept {
				t.Errorf("the poll was cached: %t, want the opposite", kept)
			}
			for _, req := range []interface {
				GetResourceNames() []string
				GetVersionInfo() string
			}{first, again} {
				if !slices.Equal(req.GetResourceNames(), want.GetResourceNames()) || req.GetVersionInfo() != want.GetVersionInfo() {
					t.Errorf("decoded %v, want %v", req, want)
				}
			}
			if again.GetNode().GetId() != want.GetNode().GetId() || again.GetErrorDetail().GetMessage() != want.GetErrorDetail().GetMessage() {
				t.Errorf("decoded %v, want %v", again, want)
			}
		})
	}
}

func TestPollCacheSeparatesV2AndV3Requests(t *testing.T) {
	var r pollCache
	body := []byte(`{"type_url":"` + assignment.TypeURL + `","resource_names":["web"]}`)
	if _, err := r.decode(body, assignment.TypeURL); err != nil {
		t.Fatal(err)
	}
	if _, err := r.decode(body, typeV2); err == nil {
		t.Error("the v2 API accepted a cached v3 poll, want an error")
	}
}

func TestPollCacheSizeIsLimited(t *testing.T) {
	var r pollCache
	for i := range maxCachedPolls + 10 {
		if _, err := r.decode([]byte(pollBody(fmt.Sprint(i), "web")), assignment.TypeURL); err != nil {
			t.Fatal(err)
		}
	}
	if len(r.polls) > maxCachedPolls {
		t.Errorf("%d polls are cached, want at most maxCachedPolls", len(r.polls))
	}
}
