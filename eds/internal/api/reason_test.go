package api

import (
	"encoding/json"
	"net/url"
	"testing"
)

func TestOverrideReasonInAnyLanguageIsStoredWithNormalizedWhitespace(t *testing.T) {
	for name, tt := range map[string]struct{ written, want string }{
		"folded text of YAML": {"moved to eu-1b,\nsee the ticket\n", "moved to eu-1b, see the ticket"},
		"French":              {"disque plein\u00a0: 1\u202f000 fichiers", "disque plein : 1 000 fichiers"},
		"Persian":             {"می\u200cخواهم", "می\u200cخواهم"},
		"Hindi":               {"क्\u200dष", "क्\u200dष"},
		"joined emoji":        {"👩\u200d🔧", "👩\u200d🔧"},
		"pasted":              {"\ufeffdisk\u200b errors ", "disk errors"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			text, err := json.Marshal(tt.written)
			if err != nil {
				t.Fatal(err)
			}
			r.mustMergePatch(200, "PATCH", hostByID, `{"state":"drain","reason":`+string(text)+`}`)
			r.must(201, "POST", "/edsservice/b?reason="+url.QueryEscape(tt.written), payload)
			declared := `{"services":{"c":{"near":"off","reason":` + string(text) + `},"d":{"pin":{"hosts":["10.0.0.1:80"],"reason":` + string(text) + `}}}}`
			r.mustAs("ci", 200, "PUT", "/declared/ci", declared)
			var got struct {
				Overrides []struct{ Service, Reason string }
			}
			if err := json.Unmarshal([]byte(r.must(200, "GET", "/overrides", "").body), &got); err != nil || len(got.Overrides) != 4 {
				t.Fatalf("got %+v, %v, want 4 overrides", got, err)
			}
			for _, o := range got.Overrides {
				if o.Reason != tt.want {
					t.Errorf("the reason for %s is %q, want %q", o.Service, o.Reason, tt.want)
				}
			}
			if p := planOf(t, r.mustAs("ci", 200, "PUT", "/declared/ci", declared)); len(p.Steps) != 0 {
				t.Errorf("applying the same file again has the steps %+v, want none", p.Steps)
			}
		})
	}
}
