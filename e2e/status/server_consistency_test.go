package status

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// alike lists the API's answers that are the same on all servers of a pool, with the fields that may
// differ.
var alike = []struct {
	path string
	own  []string // * is each element
}{
	{"/edsservice", []string{
		"*.hosts.*.since", "*.hosts.*.condition_since", // by the clock of the server that noticed the change
		"*.hosts.*.load", "*.load", // requests of each moment
	}},
	{"/edsservice/myservice", []string{"hosts.*.since", "hosts.*.condition_since", "hosts.*.load", "load"}},
	{"/edsservice/myservice/hosts/{host}", []string{"endpoint.since", "endpoint.condition_since", "endpoint.load"}},
	{"/overrides", nil},
	{"/overrides?service=myservice", nil},
	{"/guards", nil},
	{"/members", []string{"members.*.since"}}, // of a liveness, by the clock of the server that noticed it; see present
	{"/audit", []string{
		"audit.*.id", // position in that server's database
		"audit.*.at", // when that server stored it
	}},
}

// present selects the members that have not left: a server does not know members that left before it
// joined.
func present(members []any) []any {
	return slices.DeleteFunc(members, func(m any) bool { return m.(map[string]any)["liveness"] == "left" })
}

// without deletes what a path names.
func without(v any, path string) {
	name, rest, more := strings.Cut(path, ".")
	switch v := v.(type) {
	case []any:
		for _, e := range v {
			without(e, rest)
		}
	case map[string]any:
		for key, e := range v {
			switch {
			case name != "*" && name != key:
			case more:
				without(e, rest)
			default:
				delete(v, key)
			}
		}
	}
}

// fetchComparable returns the answer of the i-th server without its own fields, and its ETag.
func fetchComparable(ctx context.Context, p *harness.Pair, i int, path string, own []string) (any, string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.At[i].HTTP+path, http.NoBody)
	if err != nil {
		return nil, "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return nil, "", fmt.Errorf("GET %s: status %d, %w", path, resp.StatusCode, err)
	}
	var v map[string]any
	if err := json.Unmarshal(body, &v); err != nil {
		return nil, "", err
	}
	if members, ok := v["members"].([]any); ok {
		v["members"] = present(members)
	}
	for _, o := range own {
		without(v, o)
	}
	return v, resp.Header.Get("ETag"), nil
}

// sayTheSame waits until both servers give the same answers.
func sayTheSame(p *harness.Pair, host string) {
	p.T.Helper()
	for _, a := range alike {
		path := strings.NewReplacer("{host}", host).Replace(a.path)
		p.Eventually(path+" is answered alike", func(ctx context.Context) error {
			one, tag, err := fetchComparable(ctx, p, 0, path, a.own)
			if err != nil {
				return err
			}
			other, otherTag, err := fetchComparable(ctx, p, 1, path, a.own)
			if err == nil && (!reflect.DeepEqual(one, other) || tag != otherTag) {
				err = fmt.Errorf("one says %s %v\nthe other %s %v", tag, one, otherTag, other)
			}
			return err
		})
	}
}

// assignmentVersion returns the version of a service's assignment at the i-th server, as sent to an Envoy that
// polls.
func assignmentVersion(p *harness.Pair, i int, service string) string {
	p.T.Helper()
	body := must.Get(p.APIs[i].Expect(harness.Context(p.T), http.StatusOK, http.MethodPost, "/v3/discovery:endpoints", fmt.Sprintf(
		`{"node":{"id":"poller","cluster":"c"},"type_url":"type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment","resource_names":[%q]}`, service)))(p.T)
	var answer struct {
		Version   string           `json:"version_info"`
		Resources []map[string]any `json:"resources"`
	}
	must.NoError(p.T, json.Unmarshal([]byte(body), &answer))
	if answer.Version == "" || len(answer.Resources) != 1 {
		p.T.Fatalf("server %d is asked for %s and says %s", i, service, body)
	}
	return answer.Version
}

// awaitAckedVersion waits until Envoy has acknowledged a version of the fleet's service, at either server.
func awaitAckedVersion(p *harness.Pair, version string) {
	p.T.Helper()
	p.Eventually("envoy has version "+version, func(ctx context.Context) error {
		var seen strings.Builder
		for _, api := range p.APIs {
			clients, err := api.Expect(ctx, http.StatusOK, http.MethodGet, "/clients", "")
			if err != nil {
				return err
			}
			seen.WriteString(clients)
		}
		var envoys []string // with one entry for each Envoy
		for _, said := range strings.Split(seen.String(), `{"node":`)[1:] {
			if !strings.HasPrefix(said, `"poller"`) {
				envoys = append(envoys, said)
			}
		}
		if len(envoys) != 1 || !strings.Contains(envoys[0], `"acked_version":"`+version+`"`) {
			return fmt.Errorf("the clients are %s", seen.String())
		}
		return nil
	})
}

// All servers of a pool give the same answers and the same versions, so that an Envoy that connects
// to another server is sent nothing.
func TestAllServersGiveTheSameAPIResponses(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	a := p.AddUpstream("--az", "us-1a", "--tag", "rack=r1")
	b, c := p.AddUpstream("--weight", "3"), p.AddUnroutedUpstream()
	p.AddEnvoyOfBoth(envoy.GRPC)
	p.AwaitEndpoints(a, b)

	at := func(i, want int, method, path, body string) {
		t.Helper()
		_, err := p.APIs[i].Expect(harness.Context(t), want, method, path, body)
		must.NoError(t, err)
	}
	p.Patch(0, a.ID, `{"load_balancing_weight":7,"tags":{"rack":"r2","canary":true},"reason":"try","expires_in":"1h"}`)
	p.AwaitOverrides(a.ID)
	p.Patch(1, a.ID, `{"reason":"try again"}`)
	p.Patch(1, "10.9.9.9:80", `{"state":"drain"}`)
	p.AwaitOverrides(a.ID, "10.9.9.9:80")
	at(1, http.StatusCreated, "POST", "/edsservice/other?reason=more&expires_in=1h", localfleet.HostList(c.Port, 9))
	p.AwaitOverrides(a.ID, "10.9.9.9:80", "")
	at(1, http.StatusOK, "PUT", "/edsservice/other?reason=less&expires_in=1s", localfleet.HostList(c.Port))
	p.AwaitOverrides(a.ID, "10.9.9.9:80") // the list has expired
	at(0, http.StatusOK, "PUT", "/edsservice/"+p.Service, localfleet.HostList(a.Port, b.Port))
	p.AwaitOverrides(a.ID, "10.9.9.9:80", "")
	sayTheSame(p, a.ID)
	at(0, http.StatusNoContent, "DELETE", "/edsservice/"+p.Service+"/hosts/10.9.9.9:80", "")
	p.AwaitOverrides(a.ID, "")
	sayTheSame(p, a.ID)
	for _, service := range []string{p.Service, "other"} {
		if one, other := assignmentVersion(p, 0, service), assignmentVersion(p, 1, service); one != other {
			t.Errorf("%s has version %s and %s", service, one, other)
		}
	}
	version := assignmentVersion(p, 0, p.Service)
	awaitAckedVersion(p, version)

	for i := range p.Servers { // the same holds for a server that reads its disk and then hears from the other one
		must.NoError(t, p.Servers[i].Stop(harness.Context(t)))
		p.Start(i)
		p.AwaitReady(i)
		p.AwaitEndpoints(a, b)
		sayTheSame(p, a.ID)
		if now := assignmentVersion(p, i, p.Service); now != version {
			t.Errorf("before it was started again its version was %s, now %s", version, now)
		}
		awaitAckedVersion(p, version)
	}
}
