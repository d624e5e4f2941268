package api

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/fleet"
)

var (
	hostByID   = "/edsservice/myservice/hosts/" + memberID.String()
	hostByAddr = "/edsservice/myservice/hosts/127.0.0.1:8081"
)

// hostReply is the API's response for one host.
type hostReply struct {
	Service, Host string
	Override      *struct {
		ID, State, Actor, Reason string
		Weight                   int `json:"load_balancing_weight"`
		Tags                     map[string]any
		Since, Until             time.Time
	}
	Endpoint *struct {
		Served   bool
		Tags     map[string]any
		Override *struct{ ID string }
	}
}

func (r *rig) decodeHost(got reply) hostReply {
	r.Helper()
	var s hostReply
	if err := json.Unmarshal([]byte(got.body), &s); err != nil {
		r.Fatal(err)
	}
	return s
}

// mustMergePatch calls must with the content type of a JSON merge patch.
func (r *rig) mustMergePatch(want int, method, path, body string, headers ...string) reply {
	r.Helper()
	return r.must(want, method, path, body, append([]string{"Content-Type", "application/merge-patch+json"}, headers...)...)
}

func TestEndpointOverrideCanBeCreatedPatchedAndRevoked(t *testing.T) {
	r := newRig(t)
	if got := r.mustMergePatch(200, "GET", hostByID, ""); got.header.Get("ETag") != `"auto"` || r.decodeHost(got).Override != nil || !r.decodeHost(got).Endpoint.Served {
		t.Errorf("got the ETag %s and %s, want auto and a served endpoint without an override",
			got.header.Get("ETag"), got.body)
	}
	got := r.mustMergePatch(200, "PATCH", hostByID, `{"state":"drain","load_balancing_weight":5,"tags":{"az":"z2","canary":false},"expires_in":"1d12h","reason":"disk"}`, "X-Rollcall-Actor", "ann")
	s := r.decodeHost(got)
	o := s.Override
	if s.Service != "myservice" || s.Host != memberID.String() || o == nil || o.State != "drain" || o.Weight != 5 || o.Actor != "ann" || o.Reason != "disk" || o.Until.Sub(o.Since) != 36*time.Hour {
		t.Fatalf("the response is %s, want an override with every field of the patch", got.body)
	}
	if s.Endpoint.Served || s.Endpoint.Override.ID != o.ID || s.Endpoint.Tags["az"] != "z2" || s.Endpoint.Tags["canary"] != false || s.Endpoint.Tags["version"] != "v2" || s.Endpoint.Tags["load_balancing_weight"] != 5.0 {
		t.Errorf("the response is %s, want the override applied to the endpoint", got.body)
	}
	if body := r.mustMergePatch(200, "GET", "/edsservice/myservice", "").body; !strings.Contains(body, `"override":{"id":"`+o.ID+`"`) {
		t.Errorf("the service is %s, want the override in it", body)
	}

	got = r.mustMergePatch(200, "PATCH", hostByID, `{"state":null,"tags":{"az":null}}`, "X-Rollcall-Actor", "ann")
	if o := r.decodeHost(got).Override; o.State != "" || o.Weight != 5 || len(o.Tags) != 1 || o.Reason != "disk" || o.Until.IsZero() || o.Actor != "ann" {
		t.Errorf("the response is %s, want only the state and the az tag removed", got.body)
	}
	if !r.decodeHost(got).Endpoint.Served {
		t.Errorf("the endpoint is not served after its drain was removed: %s", got.body)
	}
	if o := r.decodeHost(r.mustMergePatch(200, "PATCH", hostByID, `{"expires_in":null,"reason":null}`)).Override; !o.Until.IsZero() || o.Reason != "" || o.Actor != "127.0.0.1" {
		t.Errorf("the override is %+v, want no expiry, no reason and the actor 127.0.0.1", o)
	}
	got = r.mustMergePatch(200, "PATCH", hostByID, `{"load_balancing_weight":null,"tags":null}`)
	if r.decodeHost(got).Override != nil || got.header.Get("ETag") != `"auto"` {
		t.Errorf("after the last field was removed, the response is %s, want no override", got.body)
	}
	r.mustMergePatch(200, "PATCH", hostByID, `{"state":null}`)
	r.mustMergePatch(404, "DELETE", hostByID, "")
	if entries, _ := r.store.Audit(time.Time{}, 10, ""); len(entries) != 4 || entries[0].Action != override.Revoked {
		t.Errorf("the audit log has %+v, want 4 entries, the newest a revocation", entries)
	}
}

func TestEndpointCanBeSelectedByUUIDOrAddress(t *testing.T) {
	r := newRig(t)
	r.mustMergePatch(200, "PATCH", hostByAddr, `{"state":"exclude"}`)
	if s := r.decodeHost(r.mustMergePatch(200, "GET", hostByID, "")); s.Override != nil || s.Endpoint.Served || s.Endpoint.Override == nil {
		t.Errorf("GET by UUID returns %+v, want an endpoint that the override of its address excludes", s)
	}
	r.mustMergePatch(200, "PATCH", hostByID, `{"load_balancing_weight":7}`)
	r.mustMergePatch(204, "DELETE", hostByID, "") // This revokes the overrides of both the UUID and the address.
	if s := r.decodeHost(r.mustMergePatch(200, "GET", hostByAddr, "")); s.Override != nil || !s.Endpoint.Served {
		t.Errorf("after DELETE the host is %+v, want it served without an override", s)
	}
	r.mustMergePatch(404, "DELETE", hostByAddr, "")
}

func TestOverrideForAnUnknownAddressAppliesOnceTheEndpointRegisters(t *testing.T) {
	r := newRig(t)
	for _, path := range []string{"/edsservice/myservice/hosts/10.0.0.9:80", "/edsservice/nobody/hosts/%5B2001:db8::1%5D:80", "/edsservice/nobody/hosts/%5B2001%3Adb8%3A%3A1%5D%3A80"} {
		got := r.mustMergePatch(200, "PATCH", path, `{"state":"drain"}`)
		if s := r.decodeHost(got); s.Endpoint != nil || s.Override == nil {
			t.Errorf("PATCH %s returns %s, want an override without an endpoint", path, got.body)
		}
		r.mustMergePatch(200, "GET", path, "")
	}
	if list, _ := r.store.Active(); len(list) != 2 || list[1].Endpoint != "[2001:db8::1]:80" {
		t.Errorf("the store has %+v, want 2 overrides, the second for [2001:db8::1]:80", list)
	}
	m := upstream()
	m.Endpoint.Addr = netipAddr("10.0.0.9:80")
	r.registry.members[0] = m
	if s := r.decodeHost(r.mustMergePatch(200, "GET", "/edsservice/myservice/hosts/10.0.0.9:80", "")); s.Endpoint == nil || s.Endpoint.Served {
		t.Errorf("after the endpoint has registered, the host is %+v, want it drained", s)
	}
	r.mustMergePatch(204, "DELETE", "/edsservice/nobody/hosts/%5B2001:db8::1%5D:80", "")
	r.mustMergePatch(404, "GET", "/edsservice/nobody/hosts/%5B2001:db8::1%5D:80", "")
}

func TestPatchingAnUnknownOrDepartedEndpointByUUIDReturns404(t *testing.T) {
	r := newRig(t)
	const drain = `{"state":"drain"}`
	r.mustMergePatch(404, "PATCH", "/edsservice/other/hosts/"+memberID.String(), drain)
	r.mustMergePatch(404, "PATCH", "/edsservice/myservice/hosts/"+quarantined().ID.String(), drain)
	r.registry.members[0].Liveness = fleet.Dead
	r.mustMergePatch(200, "PATCH", hostByID, drain)
	r.mustMergePatch(204, "DELETE", hostByID, "")
	r.registry.members[0].Liveness = fleet.Left
	r.mustMergePatch(404, "PATCH", hostByID, drain)
	r.registry.settled = false
	r.mustMergePatch(503, "PATCH", "/edsservice/other/hosts/"+memberID.String(), drain)
}

func TestBadOverridesAreRefusedAndChangeNothing(t *testing.T) {
	r := newRig(t)
	for body, words := range map[string]string{
		``:                                       "the body",
		`[]`:                                     "the body is not an object",
		`null`:                                   "the body is not an object",
		`{}`:                                     "nothing is set",
		`{"reason":"x"}`:                         "nothing is set",
		`{"state":"off"}`:                        `state is "off"`,
		`{"state":""}`:                           "state is empty",
		`{"state":1}`:                            "state is not a string",
		`{"state":"drain","state":"force"}`:      "state is given twice",
		`{"load_balancing_weight":0}`:            "load_balancing_weight is 0",
		`{"load_balancing_weight":65536}`:        "load_balancing_weight is 65536",
		`{"load_balancing_weight":1.5}`:          "load_balancing_weight is not a whole number",
		`{"tags":[]}`:                            "tags is not an object",
		`{"tags":{"az":1}}`:                      "tags.az is not a string",
		`{"tags":{"canary":"yes"}}`:              "tags.canary is not true or false",
		`{"tags":{"load_balancing_weight":"1"}}`: "a field of its own",
		`{"tags":{"az":"a\u0000"}}`:              "unprintable",
		`{"state":"drain","expires_in":"soon"}`:  "expires_in is \"soon\"",
		`{"state":"drain","expires_in":"-1h"}`:   "expires_in",
		`{"state":"drain","expires_in":"0s"}`:    "expires_in",
		`{"state":"drain","expires_in":"400d"}`:  "at most 366d",
		`{"state":"drain","expires_in":5}`:       "expires_in is not a string",
		`{"state":"drain","reason":"\u001b[2J"}`: "reason has the unprintable character U+001B: leave it out",
		`{"state":"drain","actor":"me"}`:         "actor is not a field",
	} {
		r.wantProblem(t, r.do("PATCH", hostByID, body), 400, words)
	}
	const drain = `{"state":"drain"}`
	for path, words := range map[string]string{
		"":                         "neither a uuid",
		"web-1:80":                 "neither a uuid",
		"10.0.0.1":                 "neither a uuid",
		"10.0.0.1:0":               "port is 0",
		"0.0.0.0:80":               "every interface",
		"%5B::ffff:10.0.0.1%5D:80": "write 10.0.0.1",
		"10.0.0.1:80?for=1h":       "unknown parameter",
	} {
		r.wantProblem(t, r.do("PATCH", "/edsservice/myservice/hosts/"+path, drain), 400, words)
	}
	r.wantProblem(t, r.do("PATCH", "/edsservice/a%20b/hosts/10.0.0.1:80", drain), 400, "space")
	r.wantProblem(t, r.mustMergePatch(400, "PATCH", hostByID, drain, "X-Rollcall-Actor", strings.Repeat("x", 300)), 400, "X-Rollcall-Actor")
	r.wantProblem(t, r.mustMergePatch(415, "PATCH", hostByID, drain, "Content-Type", "text/plain"), 415, "merge-patch")
	for _, header := range []string{"x", `"x" "y"`, `"x`, `"x",`, "*,*"} {
		r.wantProblem(t, r.mustMergePatch(400, "PATCH", hostByID, drain, "If-Match", header), 400, "If-Match")
	}
}

func TestNoOpPatchKeepsTheAuthorAndTimestampOfAnOverride(t *testing.T) {
	r := newRig(t)
	first := r.mustMergePatch(200, "PATCH", hostByID, `{"state":"drain","tags":{"az":"b"},"reason":"disk"}`, "X-Rollcall-Actor", "ann")
	for _, same := range []string{`{}`, `{"state":"drain"}`, `{"tags":{}}`, `{"tags":{"az":"b","other":null},"reason":"disk","load_balancing_weight":null}`} {
		got := r.mustMergePatch(200, "PATCH", hostByID, same, "X-Rollcall-Actor", "bob")
		// A patch that repeats a drain is told who has set it.
		body := regexp.MustCompile(`,"warnings":\[.*has already set this.*\]`).ReplaceAllString(got.body, "")
		if body != first.body || got.header.Get("ETag") != first.header.Get("ETag") {
			t.Errorf("after the patch %s, the response is\n%s, want it unchanged:\n%s", same, got.body, first.body)
		}
	}
	if entries, err := r.store.Audit(time.Time{}, 10, ""); err != nil || len(entries) != 1 {
		t.Errorf("the audit log has %+v, %v, want 1 entry", entries, err)
	}
	r.mustMergePatch(412, "PATCH", hostByID, `{}`, "If-Match", `"auto"`)
	for i, other := range []string{`{"reason":null}`, `{"state":"exclude"}`, `{"tags":null}`, `{"expires_in":"2h"}`, `{"load_balancing_weight":2}`} {
		r.mustMergePatch(200, "PATCH", hostByID, other, "X-Rollcall-Actor", "bob")
		if entries, _ := r.store.Audit(time.Time{}, 10, ""); len(entries) != i+2 {
			t.Errorf("after the patch %s, the audit log has %d entries, want one for each change", other, len(entries))
		}
	}
}

func TestOverrideReasonIsClearedWhenAnotherOperatorChangesTheEndpointState(t *testing.T) {
	r := newRig(t)
	for _, tt := range []struct{ actor, body, reason string }{
		{"bob", `{"load_balancing_weight":2,"reason":"small machine"}`, "small machine"},
		{"bob", `{"load_balancing_weight":3}`, "small machine"},
		{"ann", `{"expires_in":"1h"}`, "small machine"}, // Only the expiry changes.
		{"bob", `{"state":"drain"}`, ""},
		{"bob", `{"reason":"disk errors"}`, "disk errors"},
		{"ann", `{"tags":{"az":"b"},"reason":"moved"}`, "moved"},
		{"bob", `{"state":null}`, ""},
	} {
		if o := r.decodeHost(r.mustMergePatch(200, "PATCH", hostByID, tt.body, "X-Rollcall-Actor", tt.actor)).Override; o.Reason != tt.reason || o.Actor != tt.actor {
			t.Errorf("%s by %s: the reason of %s is %q, want %q", tt.body, tt.actor, o.Actor, o.Reason, tt.reason)
		}
	}
}

func TestRevokingAnOverrideByPatchRecordsTheReasonInTheAuditLog(t *testing.T) {
	for body, want := range map[string]string{`{"state":null,"reason":"b"}`: "b", `{"state":null}`: "", `{"state":null,"reason":null}`: ""} {
		r := newRig(t)
		r.mustMergePatch(200, "PATCH", hostByID, `{"state":"drain","reason":"a"}`, "X-Rollcall-Actor", "ann")
		r.mustMergePatch(200, "PATCH", hostByID, body, "X-Rollcall-Actor", "bob")
		entries, err := r.store.Audit(time.Time{}, 1, "")
		if err != nil || len(entries) != 1 || entries[0].Action != "revoked" || entries[0].Override.Actor != "bob" || entries[0].Override.Reason != want {
			t.Errorf("%s: the audit has %+v, %v, want it revoked by bob because %q", body, entries, err, want)
		}
		if list, _ := r.store.Active(); len(list) > 0 {
			t.Errorf("%s: the active overrides are %+v, want none", body, list)
		}
	}
}

func TestManuallyAddedEndpointsAreStoredWithTheRequestedExpiryAndReason(t *testing.T) {
	r := newRig(t)
	r.must(201, "POST", "/edsservice/myservice?expires_in=90m&reason=more+power", payload)
	r.must(200, "PUT", "/edsservice/myservice?expires_in=2d&reason=less", payload)
	list, _ := r.store.Active()
	if o := list[0]; o.Reason != "less" || o.Actor != "127.0.0.1" || o.Until.Sub(o.Since) != 48*time.Hour {
		t.Errorf("the stored list is %+v, want the reason, actor and expiry of the PUT", o)
	}
	for _, query := range []string{"?expires_in=x", "?expires_in=", "?expire_in=1h", "?reason=a%00", "?reason=a&reason=b", "?expires_in=1h&expires_in=2h"} {
		r.must(400, "PUT", "/edsservice/myservice"+query, payload)
	}
	end := time.Now().Add(36 * time.Hour).UTC().Truncate(time.Millisecond)
	r.must(200, "PUT", "/edsservice/myservice?until="+end.Format(time.RFC3339Nano), payload)
	if list, _ = r.store.Active(); !list[0].Until.Equal(end) || list[0].Reason != "" {
		t.Errorf("the stored list is %+v, want it to expire at %s and to have no reason", list[0], end)
	}
	for _, query := range []string{"?until=tomorrow", "?until=2026-01-02T15:04:05Z", "?until=2999-01-02T15:04:05Z", "?expires_in=1h&until=" + end.Format(time.RFC3339)} {
		if body := r.must(400, "PUT", "/edsservice/myservice"+query, payload).body; !strings.Contains(body, "until") {
			t.Errorf("%s: the response is %s, want an error about until", query, body)
		}
	}
	r.must(400, "DELETE", "/edsservice/myservice?expires_in=1h", "")
	r.must(204, "DELETE", "/edsservice/myservice?reason=done", "")
	if entries, _ := r.store.Audit(time.Time{}, 1, ""); entries[0].Override.Reason != "done" {
		t.Errorf("the audit log has %+v, want the reason of the DELETE", entries)
	}
}

func TestWritingAnOverrideLogsItsFieldsAndAuthor(t *testing.T) {
	r := newRig(t)
	var log bytes.Buffer
	r.opts.Logger = slog.New(slog.NewTextHandler(&log, nil))
	h := New(r.opts)
	for _, step := range []struct{ method, path, body, want string }{
		{"PATCH", hostByID, `{"state":"drain"}`, "endpoint=" + memberID.String() + " state=drain actor=192.0.2.1\n"},
		{"PATCH", hostByID, `{"load_balancing_weight":5,"state":null,"expires_in":"1h","reason":"disk"}`, " weight=5 actor=192.0.2.1 reason=disk until=2"},
		{"DELETE", hostByID, "", "service=myservice endpoint=" + memberID.String() + " actor=192.0.2.1\n"},
		{"PUT", "/edsservice/myservice", payload, "service=myservice mode=pin endpoints=1 actor=192.0.2.1\n"},
		{"DELETE", "/edsservice/myservice?reason=done", "", "service=myservice actor=192.0.2.1 reason=done\n"},
	} {
		log.Reset()
		req := httptest.NewRequest(step.method, step.path, strings.NewReader(step.body))
		req.Header.Set("Content-Type", "application/json")
		h.ServeHTTP(httptest.NewRecorder(), req)
		if !strings.Contains(log.String(), step.want) {
			t.Errorf("%s %s %s: the log has\n%s, want %s", step.method, step.path, step.body, &log, step.want)
		}
	}
}

// If the ETag covered an override that the response does not show, a caller could overwrite it without having seen it.
func TestServiceResponseOmitsTheETagUntilItReflectsTheLatestWrite(t *testing.T) {
	r := newRig(t)
	r.registry.stale = r.registry.Snapshot()
	synctest.Test(t, func(t *testing.T) {
		if _, _, err := r.store.Edit(override.Edit{
			Key:    override.Key{Service: "myservice", Endpoint: memberID.String()},
			Change: func(o override.Override, _ bool) (override.Override, error) { o.State = override.Drain; return o, nil },
		}); err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		New(r.opts).ServeHTTP(w, httptest.NewRequest("GET", "/edsservice/myservice", http.NoBody))
		if w.Code != http.StatusOK || w.Header().Get("ETag") != "" {
			t.Errorf("got status %d and the ETag %s, want 200 without an ETag", w.Code, w.Header().Get("ETag"))
		}
	})
}
