package api

import (
	"context"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// newCanaryRig returns a rig in which myservice has the version v2 on port 8081, and v1 on port 8082.
func newCanaryRig(t *testing.T) *rig {
	r := newRigWithoutClients(t)
	old := upstream()
	old.ID = uuid.UUID{0x20}
	old.Endpoint.Addr = netip.MustParseAddrPort("127.0.0.1:8082")
	old.Endpoint.Tags = map[string]string{"version": "v1"}
	r.registry.members = []*fleet.Member{upstream(), old}
	return r
}

// warningsOf sends "METHOD PATH [BODY]" with a further query parameter, and returns its warnings. The request must succeed.
func (r *rig) warningsOf(actor, request, option string) []string {
	r.Helper()
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	path, query, _ := strings.Cut(path, "?")
	got := r.do(method, path+"?"+query+"&"+option, body, fleet.ActorHeader, actor)
	var response struct {
		Warnings []string
		Plan     client.Plan
	}
	if err := json.Unmarshal([]byte(got.body), &response); err != nil || got.status/100 != 2 {
		r.Fatalf("%s with %s: status %d: %s", request, option, got.status, got.body)
	}
	return slices.Concat(response.Warnings, response.Plan.Warnings)
}

// previewAndWrite returns the warnings of a request, which must be those of its dry run.
func (r *rig) previewAndWrite(actor, request string) []string {
	r.Helper()
	previewed := r.warningsOf(actor, request, "dry_run=true")
	warnings := r.warningsOf(actor, request, "wait=acked")
	if !slices.Equal(previewed, warnings) {
		r.Errorf("%s warns %q, but its dry run %q", request, warnings, previewed)
	}
	return warnings
}

// assertEachContains checks that there is exactly one warning for each wanted text, in order.
func assertEachContains(t *testing.T, warnings []string, want ...string) {
	t.Helper()
	if !slices.EqualFunc(warnings, want, strings.Contains) {
		t.Errorf("the warnings are %q, want %q", warnings, want)
	}
}

// sameChange is one change as a request and as a file.
type sameChange struct {
	before, request, after string // The states before and after the request are files.
	warning                string // Part of a warning, or "" if there is none.
	isOnlyForFile          bool
}

func sameChanges() map[string]sameChange {
	const (
		path   = " /edsservice/myservice"
		none   = `{}`
		route  = `{"routes":{"a.test":"myservice"}}`
		zero   = `"tag":"version","shares":{"v2":0},"rest":100`
		halves = `"tag":"version","shares":{"v1":50,"v2":50}`
		absent = `"tag":"version","shares":{"v3":100}`
	)
	end := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	until := `,"until":"` + end + `"`
	file := func(fields string) string { return `{"services":{"myservice":{` + fields + `}}}` }
	with := func(key, fields string) string { return file(`"` + key + `":{` + fields + `}`) }
	host := func(name, fields string) string { return with("hosts", `"`+name+`":{`+fields+`}`) }
	list := func(port string) string { return `"hosts":[{"ip_address":"127.0.0.1","port":` + port + `}]` }
	change := func(before, request, after, warning string) sameChange {
		return sameChange{before: before, request: request, after: after, warning: warning}
	}
	drain := func(name, warning string) sameChange {
		return change(none, "PATCH"+path+"/hosts/"+name+" "+drainPatch, host(name, `"state":"drain"`), warning)
	}
	drainZone := func(zone, warning string) sameChange {
		after := `{"hosts":[{"selector":{"zone":"` + zone + `"},"state":"drain"}]}`
		return change(none, "PATCH /hosts?zone="+zone+" "+drainPatch, after, warning)
	}
	create := func(request, key, fields, warning string) sameChange {
		return change(none, request+" {"+fields+"}", with(key, fields), warning)
	}
	set := func(field, warning string) sameChange {
		return change(none, "PATCH"+path+" {"+field+"}", file(field), warning)
	}
	return map[string]sameChange{
		"drain":                   drain("127.0.0.1:8081", ""),
		"drain a wrong address":   drain("127.0.0.1:9", "has no endpoint"),
		"drain a wrong container": drain("x@y", "has no container"),
		"drain the only zone":     drainZone("z1", "left with no endpoint"),
		"drain a wrong zone":      drainZone("z2", "no endpoint has zone"),
		"pin":                     create("PUT"+path, "pin", list("8081"), ""),
		"pin a closed port":       create("PUT"+path, "pin", list("9"), "refuses connections"),
		"pin a foreign port":      create("PUT"+path, "pin", list("10"), "not an endpoint that registered"),
		"merge a closed port":     create("POST"+path, "merge", list("9"), "refuses connections"),
		"merge a registered port": create("POST"+path, "merge", list("8081"), "also registered"),
		"split to nothing":        create("PUT"+path+"/split", "split", absent, "left with no endpoint"),
		"ramp with abort_on none": create("PUT"+path+"/split", "split", rampFields+`,"abort_on":["none"]`, "never rolled back"),
		"unused setting":          set(`"compress":true`, "has no effect"),
		"wrong login":             set(`"forward_auth":"gate/x"`, "gets 503"),
		"route":                   change(none, `PUT /routes/a.test {"service":"myservice"}`, route, ""),
		"unpin":                   change(with("pin", list("8081")), "DELETE"+path, none, ""),
		"remove a split with 0%":  change(with("split", zero), "DELETE"+path+"/split", none, "gets requests again"),

		"remove a login": change(file(`"forward_auth":"gate/x"`), "PATCH"+path+` {"forward_auth":null}`, none, "takes the login"),
		"pin under a split": change(with("split", halves), "PUT"+path+" {"+list("8081")+"}",
			file(`"split":{`+halves+`},"pin":{`+list("8081")+`}`), "its split also applies"),
		"temporary split": change(with("split", halves), "PUT"+path+"/split?until="+end+" {"+zero+"}",
			with("split", zero+until), "only until the split expires"),
		"temporary pin": change(with("merge", list("10")), "PUT"+path+"?until="+end+" {"+list("8081")+"}",
			with("pin", list("8081")+until), ""),
		"inherited expiry": change(with("split", halves+until), "PUT"+path+"/split?until="+end+" {"+zero+"}",
			with("split", zero+until), "keeps its earlier expiry"),

		"remove a route in use": {route, "DELETE /routes/a.test", none, "in use by myservice", true},
		"route ahead":           {none, `PUT /routes/a.test?ahead=true {"service":"new"}`, `{"routes":{"a.test":"new"}}`, "has no members", true},
	}
}

// The intended differences are these:
//   - POST /diff dials no address, because viewers may call it.
//   - Only a file warns that it removes a route in use, because a request names that route.
//   - A file warns about an unknown service, for which a request fails unless it has ahead=true.
//   - The advice about an expiry is a command for a request, and an edit for a file.
func TestRequestsFilesAndTheirDryRunsGetTheSameWarnings(t *testing.T) {
	// normalize drops the advice, and gives both writes the same author.
	normalize := func(warnings []string) (texts []string) {
		for _, warning := range warnings {
			text, _, _ := strings.Cut(warning, "\n")
			texts = append(texts, strings.ReplaceAll(text, "by ci (declared in a file)", "by ann"))
		}
		return texts
	}
	for name, c := range sameChanges() {
		t.Run(name, func(t *testing.T) {
			byRequest, byFile := newCanaryRig(t), newCanaryRig(t)
			byRequest.mustAs("ci", 200, "PUT", "/declared/ci", c.before)
			byFile.mustAs("ci", 200, "PUT", "/declared/ci", c.before)
			ofRequest := byRequest.previewAndWrite("ann", c.request)
			ofDiff := byFile.warningsOf("viewer", "POST /diff/ci "+c.after, "")
			ofFile := byFile.previewAndWrite("ci", "PUT /declared/ci "+c.after)

			if all := strings.Join(ofFile, "\n"); !strings.Contains(all, c.warning) || (c.warning == "" && all != "") {
				t.Errorf("the file warns %q, want %q", ofFile, c.warning)
			}
			if needsDial := c.warning == "refuses connections"; slices.Equal(ofDiff, ofFile) == needsDial {
				t.Errorf("the diff warns %q, and the file %q", ofDiff, ofFile)
			}
			want := normalize(ofFile)
			if c.isOnlyForFile {
				want = nil
			}
			if !slices.Equal(normalize(ofRequest), want) {
				t.Errorf("the request warns %q, want %q", ofRequest, want)
			}
		})
	}
}

func TestDiffDialsNoAddress(t *testing.T) {
	r := newCanaryRig(t)
	r.restartWith(func(o *Options) {
		o.RefusesConnections = func(_ context.Context, addr netip.AddrPort) bool {
			t.Errorf("%s was dialed", addr)
			return true
		}
	})
	warnings := r.warningsOf("viewer", "POST /diff/ci "+sameChanges()["pin a closed port"].after, "")
	assertEachContains(t, warnings, "not an endpoint that registered")
}
