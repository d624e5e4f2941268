package operator

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestAnOperatorSetsWhoAnswersARoute(t *testing.T) {
	r := newTestAPI(t)
	r.runSteps(
		step{"routes", 0, "other  /     other    its name  0/0    0s     -\nweb    /     web      its name"},
		step{"route set shop.example.org/api web --dry-run", 0, "shop.example.org/api: web would answer, now no service\n"},
		step{"route set shop.example.org/api web --for 1h --reason new", 0, "shop.example.org/api: to web by ann, 60m left: new\n"},
		step{"route set shop.example.org/api web=95 other=5", 0, "to other=5 web=95 by ann, 60m left: new\n"}, // The expiry and reason are kept.
		step{"routes", 0, "shop.example.org  /api  other=5 web=95  operator ann"},
		step{"overrides", 0, "shop.example.org/api  to other=5 web=95"},
		step{"route set shop.example.org/api web --for forever --if-match auto", cli.ExitConflict, "another operator was first: to other=5 web=95 by ann"},
		step{"route set shop.example.org/api web --for forever", 0, "to web by ann, until revoked: new\n"},
		step{"route set shop.example.org/api web --wait", 0, "to web by ann, until revoked: new\nacknowledged by every Envoy\n"},
		step{"route rm shop.example.org/api --dry-run", 0, "shop.example.org/api: no service would answer, now web\n"},
		step{"route rm shop.example.org/api --reason done --wait", 0, "shop.example.org/api: route revoked\nacknowledged by every Envoy\n"},
		step{"route rm shop.example.org/api", cli.ExitNotFound, "no override exists"},
		step{"route rm web", cli.ExitNotFound, `no override exists: service "web" has it, which is its name; to give it to another, set a route: rollcall route set web SERVICE`},
		step{"audit", 0, "revoked  -        shop.example.org/api  -                  to web             ann  done\n"},
	)
	if now := r.overrides(); len(now) != 0 {
		t.Errorf("in force is %+v", now)
	}
}

// beforeFirstWrite sends another operator's request just before the next command's first write.
func (r *testAPI) beforeFirstWrite(method, path, body string) {
	r.Helper()
	behind, err := url.Parse(r.URL)
	if err != nil {
		r.Fatal(err)
	}
	var once sync.Once
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.Method != http.MethodGet {
			once.Do(func() {
				other, err := http.NewRequestWithContext(req.Context(), method, r.URL+path, strings.NewReader(body))
				if err != nil {
					r.Error(err)
					return
				}
				other.Header = http.Header{"Content-Type": {"application/json"}, fleet.ActorHeader: {"bob"}}
				resp, err := r.Server.Client().Do(other)
				if err != nil {
					r.Error(err)
					return
				}
				if _ = resp.Body.Close(); resp.StatusCode != http.StatusOK {
					r.Errorf("the other operator got %s", resp.Status)
				}
			})
		}
		httputil.NewSingleHostReverseProxy(behind).ServeHTTP(w, req)
	}))
	r.Cleanup(proxy.Close)
	r.Setenv("ROLLCALL_SERVER", proxy.URL)
}

func TestSlowerOperatorReplacesNoRouteUnseen(t *testing.T) {
	r := newTestAPI(t)
	r.beforeFirstWrite("PUT", "/routes/shop", `{"service":"web"}`)
	r.runSteps(step{"route set shop other", cli.ExitConflict, "another operator was first: to web by bob"})
	r.beforeFirstWrite("PUT", "/routes/shop", `{"services":{"web":1,"other":1}}`)
	r.runSteps(
		step{"route set shop other", cli.ExitConflict, "another operator was first: to other=1 web=1 by bob"},
		step{"route set shop other", 0, "shop: to other by ann"},
	)
}

func TestBadRouteIsRefusedBeforeItIsSent(t *testing.T) {
	r := newTestAPI(t)
	r.runSteps(
		step{"route set shop wep", cli.ExitNotFound, `known services are "web", "other"; use --ahead to set the override in advance`},
		step{"route set shop wep --ahead", 0, "shop: to wep by ann"},
		step{"route set shop:80 web", cli.ExitUsage, "no port"},
		step{"route set shop web other", cli.ExitUsage, `"web" has no weight: want one service, or several such as a=95 b=5`},
		step{"route set shop web=0 other=1", cli.ExitUsage, `the weight of "web" is "0": want 1 to 65535`},
		step{"route set shop web=1 web=2", cli.ExitUsage, "given twice"},
		step{"route set shop", cli.ExitUsage, "wrong number of arguments"},
	)
}

func TestAnOperatorSetsHowEnvoysReachAService(t *testing.T) {
	r := newTestAPI(t)
	r.runSteps(
		step{"protocol web h2 --dry-run", 0, "protocol: would change from http1 to h2\n"},
		step{"protocol web h2 --reason gRPC", 0, "web: h2 by ann, until revoked: gRPC\n"},
		step{"lb-policy web ring_hash --for 1h", 0, "web: h2 ring_hash by ann, 60m left, then h2: gRPC\n"},
		step{"overrides web", 0, "web      settings  h2 ring_hash  ann"},
		step{"protocol web auto", 0, "web: ring_hash by ann, 60m left: gRPC\n"},
		step{"lb-policy web auto", 0, "web: no override of its settings\n"},
		step{"warmup web 60s --dry-run", 0, "warmup: would change from default to 1m0s\n"},
		step{"warmup web 60s", 0, "web: warmup 1m0s by ann, until revoked\n"},
		step{"warmup web soon", cli.ExitUsage, `warmup is "soon": want a duration`},
		step{"warmup web auto", 0, "web: no override of its settings\n"},
		step{"protocol web h3", cli.ExitUsage, `protocol is "h3": want one of h2, http1, https, tcp, tcp-pool, auto`},
		step{"protocol wep h2", cli.ExitNotFound, "known services are"},
	)
}

func TestRoutesAreCompletedAndPrintedAsJSON(t *testing.T) {
	r := newTestAPI(t)
	r.mustRun("route", "set", "shop/api", "web")
	for args, want := range map[string]string{
		"route set ":          "other\nshop/api\nweb\n",
		"route set shop ":     "other\nweb\n",
		"route rm ":           "shop/api\n",
		"protocol web ":       "h2\nhttp1\nhttps\ntcp\ntcp-pool\nauto\n",
		"set web --near ":     "zone\nregion\noff\nauto\n",
		"set web --aperture ": "off\nauto\n",
		"lb-policy ":          "other\nweb\n",
		"route rm shop/api x": "",
	} {
		if got, _, _ := strings.Cut(r.mustRun(append([]string{"__complete"}, strings.Split(args, " ")...)...), ":"); got != want {
			t.Errorf("%s is completed by %q, want %q", args, got, want)
		}
	}
	var got client.Routes
	if err := json.Unmarshal([]byte(r.mustRun("routes", "-o", "json")), &got); err != nil || len(got.Routes) != 3 || got.Routes[1].String() != "shop/api" || got.Routes[1].Override == nil {
		t.Errorf("as JSON it is %+v, %v", got, err)
	}
}
