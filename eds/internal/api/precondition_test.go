package api

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

func TestIfMatchIsComparedWithTheCurrentTag(t *testing.T) {
	r := newRig(t)
	const drain, force = `{"state":"drain"}`, `{"state":"force"}`
	r.ask(412, "PATCH", hostByID, drain, "If-Match", `"x"`)
	first := r.ask(200, "PATCH", hostByID, drain, "If-Match", `"auto"`).header.Get("ETag")
	r.ask(412, "PATCH", hostByID, force, "If-Match", `"auto"`)
	second := r.ask(200, "PATCH", hostByID, force, "If-Match", `"x", `+first).header.Get("ETag")
	r.ask(412, "DELETE", hostByID, "", "If-Match", first)
	r.ask(412, "PATCH", hostByID, `{"state":null}`, "If-Match", first)
	if got := r.ask(200, "GET", hostByID, "").header.Get("ETag"); got != second || first == second {
		t.Errorf("ETag %s, then %s, then %s", first, second, got)
	}
	r.ask(200, "PATCH", hostByID, drain, "If-Match", "*")
	r.ask(204, "DELETE", hostByID, "", "If-Match", "*")
	r.ask(412, "PATCH", "/edsservice/myservice/hosts/10.0.0.9:80", drain, "If-Match", "*")

	id := "/overrides/" + (override.Key{Service: "myservice", Endpoint: memberID.String()}).ID()
	tag := r.ask(200, "PATCH", hostByID, drain).header.Get("ETag")
	if got := r.ask(200, "GET", id, "").header.Get("ETag"); got != tag {
		t.Errorf("the override has ETag %s, the host %s", got, tag)
	}
	r.ask(412, "DELETE", id, "", "If-Match", first)
	r.ask(204, "DELETE", id, "", "If-Match", tag)
	r.ask(404, "DELETE", id, "", "If-Match", "*")
}

// Proxies that compress mark the tags of answers as weak, or add the encoding: nginx, and Apache and Caddy.
func TestTagsAreComparedWithoutTheMarksOfProxies(t *testing.T) {
	r := newRig(t)
	tag := strings.Trim(r.ask(200, "GET", hostByID, "").header.Get("ETag"), `"`)
	for i, marked := range []string{`W/"%s"`, `"%s-gzip"`, `"%s/gzip"`, `"%s--gzip"`, `W/"%s-br"`, `"x", "%s-zstd"`} {
		r.ask(412, "PATCH", hostByID, `{"state":"drain"}`, "If-Match", fmt.Sprintf(marked, "x"+tag))
		change := fmt.Sprintf(`{"load_balancing_weight":%d}`, i+1)
		tag = strings.Trim(r.ask(200, "PATCH", hostByID, change, "If-Match", fmt.Sprintf(marked, tag)).header.Get("ETag"), `"`)
	}
}

func TestIfNoneMatchKeepsWhatExists(t *testing.T) {
	r := newRig(t)
	const drain = `{"state":"drain"}`
	for _, header := range []string{"*", `"auto"`, `W/"auto"`, "x"} {
		status := 412
		if header == "x" {
			status = 400
		}
		r.wantProblem(t, r.ask(status, "PATCH", hostByID, drain, "If-None-Match", header), status, "If-None-Match")
	}
	r.ask(200, "PATCH", "/edsservice/myservice/hosts/10.0.0.9:80", drain, "If-None-Match", "*")
	r.ask(200, "GET", hostByID, "", "If-None-Match", `"auto"`) // the tag is that of the override, not of all that is shown

	set := func(want int, match string) string {
		return r.ask(want, "PUT", "/routes/shop.example.org", `{"service":"myservice"}`, "Content-Type", "application/json", "If-None-Match", match).header.Get("ETag")
	}
	tag := set(200, "*")
	set(412, "*")
	set(412, tag)
	set(200, `"x"`)
}

func TestIfMatchOfAServiceCoversAllItsOverrides(t *testing.T) {
	r := newRig(t)
	const path, asJSON = "/edsservice/myservice", "application/json"
	send := func(want int, method, match string) string {
		return r.ask(want, method, path, payload, "Content-Type", asJSON, "If-Match", match).header.Get("ETag")
	}
	nothing := r.ask(200, "GET", path, "").header.Get("ETag")
	if nothing != `"auto"` {
		t.Errorf("while nothing is overridden the ETag is %s", nothing)
	}
	send(412, "POST", `"x"`)
	listed := send(201, "POST", nothing)
	send(412, "PUT", nothing)
	r.ask(200, "PATCH", hostByID, `{"state":"drain"}`)
	send(412, "PUT", listed)
	pinned := send(200, "PUT", "*")
	if got := r.ask(200, "GET", path, "").header.Get("ETag"); got != pinned {
		t.Errorf("ETag %s, the answer to PUT had %s", got, pinned)
	}
	send(412, "DELETE", listed)
	send(204, "DELETE", pinned)
	r.ask(412, "POST", "/edsservice/new", payload, "Content-Type", asJSON, "If-Match", "*")
}
