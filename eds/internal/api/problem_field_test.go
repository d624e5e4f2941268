package api

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

func TestRefusalNamesTheFieldWithTheInvalidValue(t *testing.T) {
	r := newRig(t)
	const settings = wikiPath + "?ahead=true"
	longReason := strings.Repeat("x", override.MaxReasonBytes+1)
	for _, tt := range []struct{ method, path, body, field string }{
		{"PATCH", settings, `{"request_timeout":"abc","warmup":"10s"}`, "request_timeout"},
		{"PATCH", settings, `{"request_timeout":"5s","warmup":"1ms"}`, "warmup"},
		{"PATCH", settings, `{"allow":"10.0.0.0/8","users":"a b"}`, "users"},
		{"PATCH", settings, `{"allow":"nowhere","users":"ann"}`, "allow"},
		{"PATCH", settings, `{"warmup":"10s","reason":"` + longReason + `"}`, "reason"},
		{"PUT", "/routes/a.test?ahead=true&reason=" + longReason, `{"services":{"wiki":1}}`, "reason"},
		{"PATCH", settings, `[]`, ""},
	} {
		var p client.Problem
		if err := json.Unmarshal([]byte(r.must(400, tt.method, tt.path, tt.body).body), &p); err != nil {
			t.Fatal(err)
		}
		if p.Field != tt.field {
			t.Errorf("the refusal %q names the field %q, want %q", p.Detail, p.Field, tt.field)
		}
	}
}
