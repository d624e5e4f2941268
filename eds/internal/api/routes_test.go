package api

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// routesReply is the response to GET /routes.
type routesReply struct {
	Routes []struct {
		Host, Prefix, Service, Source string
		Services                      map[string]int
		Override                      *struct {
			ID, Actor, Reason string
			Until             time.Time
		}
	}
	Conflicts []struct{}
}

func (r *rig) routes() routesReply {
	r.Helper()
	var all routesReply
	if err := json.Unmarshal([]byte(r.must(200, "GET", "/routes", "").body), &all); err != nil {
		r.Fatal(err)
	}
	return all
}

func TestOperatorCanCreateReplaceAndDeleteARoute(t *testing.T) {
	r := newRig(t)
	if all := r.routes().Routes; len(all) != 1 || all[0].Host != "myservice" || all[0].Source != "name" || all[0].Service != "myservice" {
		t.Fatalf("the initial routes are %+v, want only the route for the service's name", all)
	}
	const path = "/routes/Shop.example.org?prefix=/api/"
	got := r.mustMergePatch(200, "PUT", path+"&expires_in=1h&reason=new", `{"service":"myservice"}`, "Content-Type", "application/json", "X-Rollcall-Actor", "ann", "If-Match", `"auto"`)
	all := r.routes().Routes
	if len(all) != 2 || all[1].Host != "shop.example.org" || all[1].Prefix != "/api" || all[1].Service != "myservice" || all[1].Source != "operator" {
		t.Fatalf("after PUT the routes are %+v, want the operator's route shop.example.org/api second", all)
	}
	if o := all[1].Override; o == nil || o.Actor != "ann" || o.Reason != "new" || time.Until(o.Until) < 50*time.Minute {
		t.Errorf("the route's override is %+v, want the actor, reason and expiry of the PUT", o)
	}
	r.mustMergePatch(412, "PUT", path, `{"service":"myservice"}`, "Content-Type", "application/json", "If-Match", `"auto"`)
	r.mustMergePatch(200, "PUT", path+"&ahead=true", `{"services":{"myservice":95,"next":5}}`, "Content-Type", "application/json", "If-Match", got.header.Get("ETag"))
	if all := r.routes().Routes; all[1].Service != "" || all[1].Services["myservice"] != 95 || all[1].Services["next"] != 5 || !all[1].Override.Until.IsZero() {
		t.Errorf("after another PUT the route is %+v, want weights of 95 and 5 and no expiry", all[1])
	}
	r.must(204, "DELETE", path+"&reason=done", "")
	r.must(404, "DELETE", path, "")
	if all := r.routes().Routes; len(all) != 1 {
		t.Errorf("after DELETE the routes are %+v, want only one", all)
	}
	entries, err := r.store.Audit(time.Time{}, 10, "")
	if err != nil || len(entries) != 3 || entries[0].Action != override.Revoked || entries[0].Override.Route != "shop.example.org/api" || entries[0].Override.Reason != "done" {
		t.Errorf("the audit log has %+v, %v, want 3 entries, the newest the route's revocation", entries, err)
	}
}

func TestDeletingARouteReturns404UnlessItWasCreatedManually(t *testing.T) {
	r := newRig(t)
	m := upstream()
	m.Routes = []fleet.Route{{Host: "shop", Prefix: "/api"}}
	r.registry.members = []*fleet.Member{m}
	for path, want := range map[string]string{
		"shop?prefix=/api": `service \"myservice\" has it, since its members claim it with --route; to give it to another, set a route: rollcall route set shop/api SERVICE`,
		"myservice":        "has it, which is its name",
		"shop":             `route shop: no override exists"`,
	} {
		if got := r.must(404, "DELETE", "/routes/"+path, "").body; !strings.Contains(got, want) {
			t.Errorf("DELETE /routes/%s: %s, want %s", path, got, want)
		}
	}
}

func TestBadRouteIsRefusedAndChangesNothing(t *testing.T) {
	r := newRig(t)
	for _, tt := range []struct {
		status           int
		path, body, want string
	}{
		{400, "/routes/shop", `{}`, "no service is given"},
		{400, "/routes/shop", `{"services":{}}`, "no service is given"},
		{400, "/routes/shop", `{"service":"myservice","services":{"myservice":1}}`, "both set"},
		{400, "/routes/shop", `{"services":{"myservice":0}}`, `services.myservice is 0: want a weight of 1 to 65535`},
		{400, "/routes/shop", `{"services":{"myservice":65536}}`, "65536"},
		{400, "/routes/shop", `{"services":{"myservice":-1}}`, "-1"},
		{400, "/routes/shop", `{"services":{"myservice":1.5}}`, "whole number"},
		{400, "/routes/shop", `{"service":"a/b"}`, "slash"},
		{400, "/routes/shop", `{"service":""}`, "empty"},
		{400, "/routes/shop", `{"service":"myservice","weight":1}`, "weight is not a field"},
		{400, "/routes/shop?ahead=true", `{"service":"xds_cluster"}`, "cluster of EDS servers"},
		{404, "/routes/shop", `{"service":"shopp"}`, `"shopp" is unknown`},
		{400, "/routes/shop?ahead=perhaps", `{"service":"myservice"}`, "ahead"},
		{400, "/routes/shop?prefix=api", `{"service":"myservice"}`, "want a path such as /api"},
		{400, "/routes/shop?prefix=/a//b", `{"service":"myservice"}`, "/a//b"},
		{400, "/routes/shop%2Fapi", `{"service":"myservice"}`, "?prefix="},
		{400, "/routes/shop:80", `{"service":"myservice"}`, "no port"},
		{400, "/routes/", `{"service":"myservice"}`, "not a host name"},
		{400, "/routes/shop?wait=yes", `{"service":"myservice"}`, "want acked"},
		{400, "/routes/shop?weight=1", `{"service":"myservice"}`, "unknown parameter"},
	} {
		if got := r.must(tt.status, "PUT", tt.path, tt.body); !strings.Contains(got.body, strings.ReplaceAll(tt.want, `"`, `\"`)) {
			t.Errorf("PUT %s %s: %s, want %s", tt.path, tt.body, got.body, tt.want)
		}
	}
	if list, _ := r.store.Active(); len(list) > 0 || len(r.routes().Routes) != 1 {
		t.Errorf("the active overrides are %+v, want no override and no new route", list)
	}
}

func TestDryRunOfARouteChangeListsOldAndNewTargetServices(t *testing.T) {
	r := newRigWithoutClients(t)
	r.must(200, "PUT", "/routes/shop", `{"service":"myservice"}`)
	const after = `{"dry_run":true,"route":"shop","services":{"before":{"myservice":1},"after":`
	if got := r.must(200, "PUT", "/routes/shop?dry_run=true&ahead=true", `{"services":{"a":2,"b":1}}`).body; got != after+`{"a":2,"b":1}}}`+"\n" {
		t.Error(got)
	}
	id := override.Key{Route: "shop"}.ID()
	for _, path := range []string{"/routes/shop", "/overrides/" + id} {
		if got := r.must(200, "DELETE", path+"?dry_run=true", "").body; got != after+"{}}}\n" {
			t.Error(got)
		}
	}
	r.must(204, "DELETE", "/overrides/"+id, "")
}

func TestServiceSettingsCanBeSetAndRevoked(t *testing.T) {
	r := newRig(t)
	const path = "/edsservice/myservice"
	if got := r.must(200, "PATCH", path+"?dry_run=true", `{"protocol":"h2"}`).body; !strings.Contains(got, `"protocol":{"before":"http1","after":"h2"},"hosts":[]`) {
		t.Errorf("the dry run returns %s, want a change from http1 to h2", got)
	}
	got := r.must(200, "PATCH", path, `{"protocol":"h2","lb_policy":"ring_hash","reason":"gRPC","expires_in":"1h"}`)
	if !strings.Contains(got.body, `"protocol":"h2","lb_policy":"ring_hash","settings":{`) || got.header.Get("ETag") == `"auto"` {
		t.Errorf("the service is %s, want h2, ring_hash and a new ETag", got.body)
	}
	if got := r.must(200, "PATCH", path, `{"protocol":"http1","lb_policy":null}`).body; strings.Contains(got, "ring_hash") || !strings.Contains(got, `"reason":"gRPC"`) || strings.Contains(got, `"h2"`) {
		t.Errorf("after the second patch the service is %s, want the same reason without h2 or ring_hash", got)
	}
	if got := r.must(200, "PATCH", path, `{"protocol":null}`); strings.Contains(got.body, "settings") || got.header.Get("ETag") != `"auto"` {
		t.Errorf("after the last setting was removed, the service is %s, want no settings", got.body)
	}
	for body, want := range map[string]string{
		`{"protocol":"h3"}`:       "want http1, h2, https, tcp or tcp-pool",
		`{"protocol":""}`:         "want null",
		`{"lb_policy":"fastest"}`: "round_robin",
		`{"state":"drain"}`:       "service as a whole",
		`{"reason":"why"}`:        "nothing is set",
		`{"port":1}`:              "port is not a field",
	} {
		if got := r.must(400, "PATCH", path, body).body; !strings.Contains(got, want) {
			t.Errorf("PATCH %s: %s, want %s", body, got, want)
		}
	}
	r.must(400, "PATCH", path+"/hosts/127.0.0.1:8081", `{"protocol":"h2"}`)
	r.must(404, "PATCH", "/edsservice/unknown", `{"protocol":"h2"}`)
	r.must(200, "PATCH", "/edsservice/unknown?ahead=true", `{"protocol":"h2"}`)
	if list, _ := r.store.Active(); len(list) != 1 {
		t.Errorf("the active overrides are %+v, want only the settings that were made with ahead=true", list)
	}
}
