package consul

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// intendedFieldDifferences lists the JSON fields that are not compared, with the reason. A field matches if its path ends
// with the name. In addition, a field that is null, empty or false counts as absent.
var intendedFieldDifferences = map[string]string{
	"CreateIndex":            "an index is meaningful only to the server that issued it",
	"ModifyIndex":            "an index is meaningful only to the server that issued it",
	"Output":                 "rollcall does not copy the body of a response, which may contain secrets",
	"Definition":             "rollcall never returns the definition of a check",
	"Interval":               "Consul added this field after 1.7",
	"Timeout":                "Consul added this field after 1.7",
	"Checks.Type":            "Consul 1.7 leaves it empty in /v1/agent/health",
	"Kind":                   "rollcall has only typical services",
	"ServiceKind":            "rollcall has only typical services",
	"ContentHash":            "rollcall has no blocking queries on /v1/agent",
	"Node.ID":                "Consul chooses it at random",
	"consul-network-segment": "a node has no metadata",
	"lan":                    "rollcall adds no tagged addresses of its own",
	"wan":                    "rollcall adds no tagged addresses of its own",
	"lan_ipv4":               "rollcall adds no tagged addresses of its own",
	"wan_ipv4":               "rollcall adds no tagged addresses of its own",
	"consul":                 "rollcall does not list its own servers as a service",
}

// intendedStatusDifferences lists requests that get another status from rollcall than from Consul 1.7.
var intendedStatusDifferences = []struct {
	method, path, body string
	consul, rollcall   int
	reason             string
}{
	{"PUT", "agent/service/register", `{"Name":"portless"}`, 200, 400, "an endpoint needs a port"},
	{"PUT", "agent/service/register", `{"Name":"far","Address":"192.0.2.1","Port":1}`, 200, 403, "a sender may register only its own address"},
	{"PUT", "agent/service/register", `{"Name":"light","Port":1,"Weights":{}}`, 400, 200, "an empty object means that the field is not set"},
	{"PUT", "agent/check/register", `{"Name":"node","TTL":"1m"}`, 200, 400, "rollcall has no checks of a node"},
	{"PUT", "agent/check/pass/unknown", "", 500, 404, "later releases of Consul answer 404 too"},
	{"GET", "agent/services?filter=Service==shop", "", 200, 400, "filters are not supported"},
	{"GET", "agent/checks?filter=Status==passing", "", 200, 400, "filters are not supported"},
	{"GET", "agent/members", "", 200, 400, "the route is not supported"},
	{"PUT", "kv/key", "value", 200, 400, "rollcall has no key-value store"},
}

// isIntendedExtraCheck reports whether an element of a list is Consul's check of the node, or the check with which
// rollcall shows its decision about an endpoint.
func isIntendedExtraCheck(element any) bool {
	check, _ := element.(map[string]any)
	return check["CheckID"] == "serfHealth" || check["Type"] == "rollcall"
}

// withoutIntendedDifferences reduces decoded JSON to what must be equal. It returns nil if nothing is left.
func withoutIntendedDifferences(path string, value any) any {
	for field := range intendedFieldDifferences {
		if strings.HasSuffix(path, "."+field) {
			return nil
		}
	}
	switch v := value.(type) {
	case map[string]any:
		if _, isNode := v["Datacenter"]; isNode {
			delete(v, "ID") // This is Node.ID, in the formats that do not nest the node.
		}
		for key := range v {
			if v[key] = withoutIntendedDifferences(path+"."+key, v[key]); v[key] == nil {
				delete(v, key)
			}
		}
		if len(v) == 0 {
			return nil
		}
	case []any:
		v = slices.DeleteFunc(v, isIntendedExtraCheck)
		for i := range v {
			v[i] = withoutIntendedDifferences(path, v[i])
		}
		if len(v) == 0 {
			return nil
		}
		if !strings.HasSuffix(path, "Tags") { // Only the order of an endpoint's tags is defined.
			slices.SortFunc(v, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		}
		return v
	case string, bool:
		if v == "" || v == false {
			return nil
		}
	}
	return value
}

// consulPair sends each request to a real Consul and to rollcall.
type consulPair struct {
	*harness.Fleet
	consul *localfleet.API
}

func newConsulPair(t *testing.T) consulPair {
	t.Helper()
	program, h, dir := harness.FetchCondaBinary(t, "consul"), harness.New(t), t.TempDir()
	h.AddEDS("--consul")
	port := func() int { return harness.FreePort(t) }
	httpPort := port()
	config := fmt.Sprintf("disable_update_check=true ports{http=%d server=%d serf_lan=%d serf_wan=-1 dns=-1 grpc=-1}",
		httpPort, port(), port())
	process := must.Get(localfleet.Start(localfleet.Command{
		Name: "consul", Path: program, Dir: dir, LogFile: filepath.Join(dir, "log"),
		Args: []string{"agent", "-dev", "-bind", "127.0.0.1", "-node", "127.0.0.1", "-datacenter", h.Pool, "-hcl", config},
	}))(t)
	t.Cleanup(func() {
		if process.Kill(); t.Failed() {
			t.Logf("Consul:\n%s", process.Tail(10))
		}
	})
	p := consulPair{h, localfleet.NewAPI(localfleet.LoopbackAddr(httpPort))}
	must.NoError(t, process.Await(harness.Context(t), func(ctx context.Context) error {
		body, err := p.consul.Expect(ctx, http.StatusOK, http.MethodGet, "/v1/catalog/nodes", "")
		if err == nil && !strings.Contains(body, "lan_ipv4") {
			err = errors.New("the agent has not registered its node yet")
		}
		return err
	}))
	return p
}

// compare sends a request to both, and returns their common answer.
func (p consulPair) compare(ctx context.Context, method, path, body string) (string, error) {
	var answers [2]string
	for i, api := range []*localfleet.API{p.consul, p.API} {
		status, text, err := api.Do(ctx, method, "/v1/"+path, body)
		if err != nil {
			return "", err
		}
		var decoded any
		if json.Unmarshal([]byte(text), &decoded) == nil {
			text = string(must.Get(json.Marshal(withoutIntendedDifferences("", decoded)))(p.T))
		}
		answers[i] = strconv.Itoa(status) + " " + strings.TrimSpace(text)
	}
	if answers[0] != answers[1] {
		return "", fmt.Errorf("%s %s %s:\nConsul:   %s\nrollcall: %s", method, path, body, answers[0], answers[1])
	}
	return answers[0], nil
}

func (p consulPair) put(path, body string) {
	p.T.Helper()
	if _, err := p.compare(harness.Context(p.T), http.MethodPut, "agent/"+path, body); err != nil {
		p.T.Error(err)
	}
}

// agree waits until both give the same answers, because each runs its checks at its own pace. The answer for the first
// path must contain want, which shows that the last change has taken effect.
func (p consulPair) agree(want string, paths ...string) {
	p.T.Helper()
	for i, path := range paths {
		p.Eventually("the answers are equal", func(ctx context.Context) error {
			answer, err := p.compare(ctx, http.MethodGet, path, "")
			if err == nil && i == 0 && !strings.Contains(answer, want) {
				err = fmt.Errorf("%s lacks %s: %s", path, want, answer)
			}
			return err
		})
	}
}

// agreeOnHealth waits until a service has the given status, and compares every route that shows it.
func (p consulPair) agreeOnHealth(service, status string) {
	p.T.Helper()
	p.agree(status, "agent/health/service/name/"+service+"?format=text", "agent/health/service/name/"+service,
		"health/service/"+service, "health/service/"+service+"?passing", "health/checks/"+service,
		"health/state/"+status, "health/node/127.0.0.1", "agent/checks")
}

func TestLongConsulAPIRespondsLikeARealConsul(t *testing.T) {
	harness.Parallel(t)
	p := newConsulPair(t)
	app := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, _, _ := r.BasicAuth()
		if status, err := strconv.Atoi(r.URL.Path[1:]); err == nil {
			w.WriteHeader(status)
		} else if r.URL.Path == "/redirect" {
			http.Redirect(w, r, "/200", http.StatusFound)
		} else if r.Method != http.MethodPost || r.Header.Get("X-Key") != "key" || user != "admin" {
			w.WriteHeader(http.StatusForbidden)
		}
	})
	plain, secure := httptest.NewServer(app), httptest.NewTLSServer(app)
	defer plain.Close()
	defer secure.Close()
	_, port, _ := strings.Cut(plain.Listener.Addr().String(), ":")
	register := func(fields string) {
		t.Helper()
		p.put("service/register?replace-existing-checks=true",
			`{"Name":"shop","ID":"shop-1","Address":"127.0.0.1","Port":`+port+`,`+fields+`}`)
	}

	definition := `"Tags":["prod","canary","a=b","` + strings.Repeat("7", 400) + `"],"Meta":{"secure":"false"},
		"TaggedAddresses":{"grpc":{"Address":"grpc://127.0.0.1:9","Port":9}},"Weights":{"Passing":5,"Warning":2},
		"Kind":"typical","Connect":{"Native":false},"Checks":null,"Check":{"TTL":"1h","Interval":null,"HTTP":null}`
	register(definition)
	p.agreeOnHealth("shop", "critical")
	for _, step := range [][2]string{{"warn", "warning"}, {"fail", "critical"}, {"pass", "passing"}} {
		p.put("check/"+step[0]+"/service:shop-1", "")
		p.agreeOnHealth("shop", step[1])
	}
	register(definition)
	p.agreeOnHealth("shop", "passing")
	p.agree("grpc://", "catalog/service/shop", "catalog/services", "catalog/nodes", "catalog/datacenters",
		"agent/services", "agent/service/shop-1", "agent/health/service/id/shop-1", "agent/health/service/id/unknown",
		"agent/health/service/name/unknown", "health/service/unknown", "health/checks/unknown", "health/node/unknown",
		"health/service/shop?tag=canary", "health/service/shop?tag=PROD&tag=a=b", "health/service/shop?tag=other")
	p.put("service/maintenance/shop-1?enable=true&reason=upgrade", "")
	p.agree("503 maintenance", "agent/health/service/name/shop?format=text", "agent/health/service/name/shop",
		"health/service/shop", "health/service/shop?passing", "agent/checks")
	p.put("service/maintenance/shop-1?enable=false", "")

	for i, tt := range []struct{ check, status string }{
		{`"HTTP":"` + plain.URL + `/redirect"`, "passing"},
		{`"HTTP":"` + plain.URL + `/429"`, "warning"},
		{`"HTTP":"` + plain.URL + `/503","Status":"passing"`, "critical"},
		{`"HTTP":"` + secure.URL + `/200","TLSSkipVerify":true`, "passing"},
		{`"HTTP":"http://admin:pw@127.0.0.1:` + port + `/post","Method":"POST","Header":{"X-Key":["key"]}`, "passing"},
	} {
		register(fmt.Sprintf(`"Checks":[{"CheckID":"check-%d","Interval":"1s",%s},{"CheckID":"port","Interval":"1s","TCP":%q}]`,
			i, tt.check, plain.Listener.Addr()))
		p.agreeOnHealth("shop", tt.status)
	}

	for _, body := range []string{
		`{"Port":1}`,
		`{"Name":"w","Port":1,"Address":"0.0.0.0"}`,
		`{"Name":"w","Port":1,"Weights":{"Passing":0,"Warning":1}}`,
		`{"Name":"w","Port":1,"Check":{"TTL":"1s","Interval":"1s","TCP":"127.0.0.1:1"}}`,
		`{"Name":"w","Port":1,"Check":{"TTL":"10s","Status":"good"}}`,
	} {
		p.put("service/register", body)
	}
	p.put("service/deregister/shop-1", "")
	p.agree("200 null", "health/service/shop", "agent/services", "agent/checks")

	for _, d := range intendedStatusDifferences {
		for api, want := range map[*localfleet.API]int{p.consul: d.consul, p.API: d.rollcall} {
			if _, err := api.Expect(harness.Context(t), want, d.method, "/v1/"+d.path, d.body); err != nil {
				t.Errorf("the list of differences is outdated (%s): %v", d.reason, err)
			}
		}
	}
}
