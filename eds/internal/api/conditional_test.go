package api

import (
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

const rampPath = "/edsservice/myservice/split"

// startRamp returns the ETag of the response, and the path of the override.
func (r *rig) startRamp() (tag, path string) {
	const ramp = `{"tag":"version","shares":{"2":100},"rest":0,"overflow":true,` +
		`"ramp":[{"share":5,"for":"1h"},{"share":25,"for":"1h"},{"share":100}]}`
	return r.must(200, "PUT", rampPath, ramp).header.Get("ETag"), "/overrides/" + splitKey("myservice").ID()
}

func TestRampIsSteeredOnlyFromTheStateThatWasRead(t *testing.T) {
	r := newRig(t)
	started, path := r.startRamp()
	read := func() string { return r.must(200, "GET", path, "").header.Get("ETag") }
	r.must(200, "PATCH", rampPath+"?dry_run=true", `{"ramp":"go"}`, "If-Match", started)
	outdated := []string{started}
	for _, action := range []string{"go", "pause", "resume", "pause", "back"} {
		tag := read()
		outdated = append(outdated, tag)
		r.must(200, "PATCH", rampPath, `{"ramp":"`+action+`"}`, "If-Match", tag)
		for _, stale := range outdated {
			r.must(412, "PATCH", rampPath, `{"ramp":"go"}`, "If-Match", stale)
		}
		r.must(412, "DELETE", path, "", "If-Match", tag)
		r.must(412, "DELETE", rampPath, "", "If-Match", tag)
	}
	if body := r.must(200, "GET", path, "").body; !strings.Contains(body, `"rolled_back":true`) {
		t.Errorf("the override is %s, want it marked as rolled back", body)
	}
	r.must(204, "DELETE", path, "", "If-Match", started)

	_, path = r.startRamp()
	earlier := read()
	r.startRamp()
	r.must(412, "PATCH", rampPath, `{"ramp":"back"}`, "If-Match", earlier)
	r.must(204, "DELETE", rampPath, "", "If-Match", read())
	r.must(412, "PATCH", rampPath, `{"ramp":"back"}`, "If-Match", earlier)
}

func TestDryRunOfARampsStepShowsItsShareAndChangesNothing(t *testing.T) {
	r := newRig(t)
	r.startRamp()
	check := r.openAPIChecker()
	for action, want := range map[string]string{"go": `"share":25`, "pause": `"share":5`, "back": `"share":0`} {
		body := `{"ramp":"` + action + `"}`
		check(apiCall{200, "PATCH", rampPath + "?dry_run=true", body})
		if got := r.must(200, "PATCH", rampPath+"?dry_run=true", body).body; !strings.Contains(got, want+",") {
			t.Errorf("the preview of %s is %s, want %s in it", action, got, want)
		}
	}
	if got := r.must(200, "GET", "/edsservice/myservice", "").body; !strings.Contains(got, `"state":"running","step":1`) {
		t.Errorf("the service is %s, want its ramp at step 1", got)
	}
	check(apiCall{409, "PATCH", rampPath, `{"ramp":"resume"}`})
	check(apiCall{200, "PATCH", rampPath + "?wait=acked", `{"ramp":"go"}`})
}

func TestGuardIsReleasedOnlyWhileItKeepsWhatWasRead(t *testing.T) {
	r := newRig(t)
	check := r.openAPIChecker()
	check(apiCall{404, "GET", "/guards/myservice", ""})
	snap := r.registry.Snapshot()
	snap.Services[0].Guard = &registry.Guard{Since: start, Until: start.Add(time.Minute), Held: 1}
	r.registry.stale, r.registry.guarded = snap, "myservice"
	earlier := r.must(200, "GET", "/guards/myservice", "").header.Get("ETag")

	snap.Services[0].Endpoints[0].Held = true
	check(apiCall{200, "GET", "/guards/myservice", ""})
	guard := r.must(200, "GET", "/guards/myservice", "")
	if want := `"hosts":["127.0.0.1:8081"],"served":{"before":1,"after":0}`; !strings.Contains(guard.body, want) {
		t.Errorf("the guard is %s, want %s in it", guard.body, want)
	}
	r.must(412, "DELETE", "/guards/myservice", "", "If-Match", earlier)
	r.must(400, "DELETE", "/guards/myservice?dry_run=true", "")
	r.must(204, "DELETE", "/guards/myservice?reason=dead", "", "If-Match", guard.header.Get("ETag"))
	if audit := r.must(200, "GET", "/audit", "").body; strings.Count(audit, `"reason":"dead"`) != 1 {
		t.Errorf("the audit log is %s, want one release with its reason", audit)
	}
}

func TestWritesOutsideTheOverridesRefuseAnOutdatedETag(t *testing.T) {
	r := newRig(t)
	for _, write := range [][2]string{
		{"PUT", "/keys/01"}, {"DELETE", "/keys/01"}, {"DELETE", "/guards/myservice"},
		{"PUT", "/register/web/127.0.0.1:80"}, {"DELETE", "/register/web/127.0.0.1:80"},
	} {
		r.must(412, write[0], write[1], "", "If-Match", `"outdated"`)
	}
}

func TestRoutePreviewNamesTheServiceThatGetsItsRequestsNow(t *testing.T) {
	r := newRig(t)
	for route, service := range map[string]string{
		"shop.example.org": "web", "api.example.org?prefix=/v1": "v1", "*.example.org": "wild", "*": "other",
	} {
		separator := map[bool]string{true: "&", false: "?"}[strings.Contains(route, "?")]
		r.must(200, "PUT", "/routes/"+route+separator+"ahead=true", `{"service":"`+service+`"}`)
	}
	for route, want := range map[string]string{
		"shop.example.org?prefix=/api/x": `{"web":1}`,
		"api.example.org?prefix=/v1/x":   `{"v1":1}`,
		"api.example.org?prefix=/v10":    `{}`,
		"a.b.example.org?prefix=/":       `{"wild":1}`,
		"example.org?prefix=/":           `{"other":1}`,
	} {
		got := r.must(200, "PUT", "/routes/"+route+"&dry_run=true", `{"service":"myservice"}`).body
		if !strings.Contains(got, `"before":`+want) {
			t.Errorf("the preview of %s is %s, want %s before it", route, got, want)
		}
	}
	star := r.must(200, "PUT", "/routes/shop.example.org?prefix=/api/*", `{"service":"myservice"}`).body
	if !strings.Contains(star, "matches only a literal star") {
		t.Errorf("the response is %s, want a warning about the star", star)
	}
}

func TestDrainOfAnEndpointDoesNotClaimToReplaceTheDrainOfItsMachine(t *testing.T) {
	r := newRig(t)
	r.mustMergePatch(200, "PATCH", "/hosts?ip=127.0.0.1", `{"state":"drain"}`, "X-Rollcall-Actor", "ann")
	for state, replaces := range map[string]bool{"drain": false, "force": true} {
		got := r.mustMergePatch(200, "PATCH", hostByID+"?dry_run=true", `{"state":"`+state+`"}`).body
		if strings.Contains(got, `"replaces"`) != replaces {
			t.Errorf("the preview of a %s is %s, want a replaced override: %t", state, got, replaces)
		}
	}
}
