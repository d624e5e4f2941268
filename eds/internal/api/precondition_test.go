package api

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

func TestWritingAnOverrideWithAStaleETagReturns412(t *testing.T) {
	r := newRig(t)
	const drain, force = `{"state":"drain"}`, `{"state":"force"}`
	r.mustMergePatch(412, "PATCH", hostByID, drain, "If-Match", `"x"`)
	first := r.mustMergePatch(200, "PATCH", hostByID, drain, "If-Match", `"auto"`).header.Get("ETag")
	r.mustMergePatch(412, "PATCH", hostByID, force, "If-Match", `"auto"`)
	second := r.mustMergePatch(200, "PATCH", hostByID, force, "If-Match", `"x", `+first).header.Get("ETag")
	r.mustMergePatch(412, "DELETE", hostByID, "", "If-Match", first)
	r.mustMergePatch(412, "PATCH", hostByID, `{"state":null}`, "If-Match", first)
	if got := r.mustMergePatch(200, "GET", hostByID, "").header.Get("ETag"); got != second || first == second {
		t.Errorf("the writes return the ETags %s and %s, and GET returns %s, want only the last two equal", first, second, got)
	}
	r.mustMergePatch(200, "PATCH", hostByID, drain, "If-Match", "*")
	r.mustMergePatch(204, "DELETE", hostByID, "", "If-Match", "*")
	r.mustMergePatch(412, "PATCH", "/edsservice/myservice/hosts/10.0.0.9:80", drain, "If-Match", "*")

	id := "/overrides/" + (override.Key{Service: "myservice", Endpoint: memberID.String()}).ID()
	tag := r.mustMergePatch(200, "PATCH", hostByID, drain).header.Get("ETag")
	if got := r.mustMergePatch(200, "GET", id, "").header.Get("ETag"); got != tag {
		t.Errorf("the override has the ETag %s, want the host's ETag %s", got, tag)
	}
	r.mustMergePatch(412, "DELETE", id, "", "If-Match", first)
	r.mustMergePatch(204, "DELETE", id, "", "If-Match", tag)
	r.mustMergePatch(404, "DELETE", id, "", "If-Match", "*")
}

// A proxy that compresses a response marks its ETag as weak (nginx), or appends the encoding (Apache and Caddy).
func TestIfMatchAcceptsETagsRewrittenByCompressingProxies(t *testing.T) {
	r := newRig(t)
	tag := strings.Trim(r.mustMergePatch(200, "GET", hostByID, "").header.Get("ETag"), `"`)
	for i, marked := range []string{`W/"%s"`, `"%s-gzip"`, `"%s/gzip"`, `"%s--gzip"`, `W/"%s-br"`, `"x", "%s-zstd"`} {
		r.mustMergePatch(412, "PATCH", hostByID, `{"state":"drain"}`, "If-Match", fmt.Sprintf(marked, "x"+tag))
		change := fmt.Sprintf(`{"load_balancing_weight":%d}`, i+1)
		tag = strings.Trim(r.mustMergePatch(200, "PATCH", hostByID, change, "If-Match", fmt.Sprintf(marked, tag)).header.Get("ETag"), `"`)
	}
}

func TestIfNoneMatchPreventsOverwritingAnExistingResource(t *testing.T) {
	r := newRig(t)
	const drain = `{"state":"drain"}`
	for _, header := range []string{"*", `"auto"`, `W/"auto"`, "x"} {
		status := 412
		if header == "x" {
			status = 400
		}
		r.wantProblem(t, r.mustMergePatch(status, "PATCH", hostByID, drain, "If-None-Match", header), status, "If-None-Match")
	}
	r.mustMergePatch(200, "PATCH", "/edsservice/myservice/hosts/10.0.0.9:80", drain, "If-None-Match", "*")
	r.mustMergePatch(200, "GET", hostByID, "", "If-None-Match", `"auto"`) // The ETag covers only the override.

	set := func(want int, match string) string {
		return r.mustMergePatch(want, "PUT", "/routes/shop.example.org", `{"service":"myservice"}`, "Content-Type", "application/json", "If-None-Match", match).header.Get("ETag")
	}
	tag := set(200, "*")
	set(412, "*")
	set(412, tag)
	set(200, `"x"`)
}

func TestServiceETagBecomesStaleWhenAnyOfItsOverridesChanges(t *testing.T) {
	r := newRig(t)
	const path, asJSON = "/edsservice/myservice", "application/json"
	send := func(want int, method, match string) string {
		return r.mustMergePatch(want, method, path, payload, "Content-Type", asJSON, "If-Match", match).header.Get("ETag")
	}
	nothing := r.mustMergePatch(200, "GET", path, "").header.Get("ETag")
	if nothing != `"auto"` {
		t.Errorf("without overrides, the ETag is %s, want auto", nothing)
	}
	send(412, "POST", `"x"`)
	listed := send(201, "POST", nothing)
	send(412, "PUT", nothing)
	r.mustMergePatch(200, "PATCH", hostByID, `{"state":"drain"}`)
	send(412, "PUT", listed)
	pinned := send(200, "PUT", "*")
	if got := r.mustMergePatch(200, "GET", path, "").header.Get("ETag"); got != pinned {
		t.Errorf("GET returns the ETag %s, want %s as PUT returned", got, pinned)
	}
	send(412, "DELETE", listed)
	send(204, "DELETE", pinned)
	r.mustMergePatch(412, "POST", "/edsservice/new", payload, "Content-Type", asJSON, "If-Match", "*")
}
