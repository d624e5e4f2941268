package overrides

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// received is what Envoy has for a host.
type received struct {
	Region, Zone string
	Weight       int
	LB           map[string]any // the metadata envoy.lb
}

// awaitReceived waits until Envoy has this for u's host.
func awaitReceived(h *harness.Fleet, u *localfleet.Upstream, want received) {
	h.T.Helper()
	h.Eventually("what envoy holds of a host", func(ctx context.Context) error {
		got, err := readAssignments(ctx, h, u.Port)
		if err == nil && !reflect.DeepEqual(got, want) {
			err = fmt.Errorf("envoy holds %+v, want %+v", got, want)
		}
		return err
	})
}

// readAssignments reads Envoy's load assignments. Those of clusters in its bootstrap are listed as static,
// although they come from EDS.
func readAssignments(ctx context.Context, h *harness.Fleet, port int) (received, error) {
	var dump struct {
		Configs []struct {
			Clusters []struct {
				Assignment struct {
					Endpoints []struct {
						Locality  struct{ Region, Zone string }
						Endpoints []struct {
							Endpoint struct {
								Address struct {
									Socket struct {
										Port int `json:"port_value"`
									} `json:"socket_address"`
								}
							}
							Weight   int `json:"load_balancing_weight"`
							Metadata struct {
								Filter map[string]map[string]any `json:"filter_metadata"`
							}
						} `json:"lb_endpoints"`
					}
				} `json:"endpoint_config"`
			} `json:"static_endpoint_configs"`
		}
	}
	if err := localfleet.NewAPI(h.Addresses.Admin).Get(ctx, "/config_dump?include_eds", &dump); err != nil {
		return received{}, err
	}
	for _, c := range dump.Configs {
		for _, d := range c.Clusters {
			for _, l := range d.Assignment.Endpoints {
				for _, e := range l.Endpoints {
					if e.Endpoint.Address.Socket.Port == port {
						return received{l.Locality.Region, l.Locality.Zone, e.Weight, e.Metadata.Filter["envoy.lb"]}, nil
					}
				}
			}
		}
	}
	return received{}, fmt.Errorf("envoy has no host on port %d", port)
}

func TestTagsAndWeightOfAnOverrideReachEnvoy(t *testing.T) {
	harness.Parallel(t)
	harness.ForEachTransport(t, func(h *harness.Fleet, api envoy.API) {
		h.AddEDS()
		editedEnvoy(h, api)
		u := h.AddUpstream("--az", "us-1a", "--region", "us", "--weight", "3", "--tag", "rack=r1")
		itself := received{"us", "us-1a", 3, map[string]any{"canary": false, "rack": "r1"}}
		awaitReceived(h, u, itself)
		h.RequestOverride(200, "PATCH", u.ID, `{"tags":{"az":"us-1b","canary":true,"rack":"r2","tier":"gold"},"load_balancing_weight":70}`)
		awaitReceived(h, u, received{"us", "us-1b", 70, map[string]any{"canary": true, "rack": "r2", "tier": "gold"}})
		h.RequestOverride(200, "PATCH", u.ID, `{"tags":{"az":null,"tier":null,"region":"eu"},"load_balancing_weight":null}`)
		awaitReceived(h, u, received{"eu", "us-1a", 3, map[string]any{"canary": true, "rack": "r2"}})
		if tag := h.RequestOverride(200, "PATCH", u.ID, `{"tags":null}`); tag != `"auto"` {
			t.Errorf("with nothing left of it the override has the tag %s", tag)
		}
		awaitReceived(h, u, itself)
	})
}

// editedEnvoy starts an Envoy with a bootstrap that may use anything of an endpoint, as a user may have added it.
func editedEnvoy(h *harness.Fleet, api envoy.API) {
	h.T.Helper()
	flags := []string{"--api", string(api), "--service", h.Service, "--eds", h.Addresses.XDS}
	if api == envoy.REST {
		flags = append(flags[:4], "--eds", h.Addresses.HTTP, "--refresh-delay", "100ms")
	}
	h.AddEnvoyWithBootstrap(h.WriteYAML("edited.yaml", h.BootstrapWith(flags...)))
}

func TestLeanEndpointsKeepTheirSubsetKeys(t *testing.T) {
	harness.Parallel(t)
	for name, start := range map[string]func(*harness.Fleet){
		"envoy run over REST": func(h *harness.Fleet) { h.AddEDS(); h.AddEnvoy(envoy.REST, "--subset-keys", "rack") },
		"envoy run over ADS":  func(h *harness.Fleet) { h.AddEDS(); h.AddEnvoy(envoy.DeltaADS, "--subset-keys", "rack") },
		"for all Envoys": func(h *harness.Fleet) {
			h.AddEDS("--lean-endpoints", "--subset-keys", "rack")
			editedEnvoy(h, envoy.ADS)
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			start(h)
			u := h.AddUpstream("--tag", "rack=r1", "--tag", "tier=gold")
			awaitReceived(h, u, received{"", "", 1, map[string]any{"rack": "r1"}})
		})
	}
}

// inForce is an override in GET /overrides or the audit.
type inForce struct {
	ID, Service, Host, Mode, State, Actor, Reason string
	Hosts                                         []struct{ Port int }
	Weight                                        int `json:"load_balancing_weight"`
	Tags                                          map[string]any
	Since, Until                                  time.Time
}

// prompt limits the delay of something that is due at a given time; it is far longer than necessary.
const prompt = 5 * time.Second

// A manual list with an end expires without any request.
func TestManualListExpires(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	a, b := h.AddUpstream(), h.AddUpstream()
	other := h.AddUnroutedUpstream()
	h.AwaitUpstreams(a, b)
	heard := h.SubscribeEvents("")
	for _, list := range []struct {
		method, mode string
		status       int
		hosts        string
		meanwhile    []*localfleet.Upstream
	}{
		{http.MethodPut, "pin", http.StatusOK, localfleet.HostList(b.Port), []*localfleet.Upstream{b}},
		{http.MethodPost, "merge", http.StatusCreated, localfleet.HostList(other.Port), []*localfleet.Upstream{a, b, other}},
	} {
		h.Request(list.status, list.method, "/edsservice/"+h.Service+"?expires_in=6s&reason=a+"+list.mode, list.hosts)
		h.AwaitUpstreams(list.meanwhile...)
		added := heard.Until(t, "override", `"change":"added"`, `"reason":"a `+list.mode+`"`)
		var said struct{ Until time.Time }
		must.NoError(t, json.Unmarshal([]byte(added.Data), &said))
		if left := time.Until(said.Until); left < 0 || left > 6*time.Second {
			t.Errorf("%s: it says that it lasts %s more", list.mode, left)
		}

		heard.Until(t, "override", `"change":"expired"`, `"reason":"a `+list.mode+`"`)
		late("the end of a "+list.mode, said.Until, time.Now())(t)
		h.AwaitUpstreams(a, b)
		late("envoy is back from a "+list.mode, said.Until, time.Now())(t)
		var audit struct {
			Audit []struct {
				Action   string
				At       time.Time
				Override inForce
			}
		}
		must.NoError(t, h.API.Get(harness.Context(t), "/audit?limit=1", &audit))
		e := audit.Audit[0]
		if e.Action != "expired" || e.Override.Mode != list.mode || !e.Override.Until.Equal(said.Until) {
			t.Errorf("the audit ends with %+v", e)
		}
		late("in the audit a "+list.mode, said.Until, e.At)(t)
		h.RequestService(http.StatusNotFound, http.MethodDelete, "") // there is nothing to revoke
	}
}

// late fails the test if something did not happen about when it was due.
func late(what string, due, happened time.Time) func(*testing.T) {
	return func(t *testing.T) {
		t.Helper()
		if by := happened.Sub(due); by < -time.Millisecond || by > prompt {
			t.Errorf("%s: %s after it was due", what, by)
		}
	}
}

// activeOverrides returns the overrides in force, by host; "" is the manual list.
func activeOverrides(h *harness.Fleet, query string) map[string]inForce {
	h.T.Helper()
	var answer struct{ Overrides []inForce }
	must.NoError(h.T, h.API.Get(harness.Context(h.T), "/overrides"+query, &answer))
	all := make(map[string]inForce)
	for _, o := range answer.Overrides {
		all[o.Host] = o
	}
	return all
}

func TestOverridesAreListedShownAndRevokedByID(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	a, b := h.AddUpstream(), h.AddUpstream()
	h.AwaitUpstreams(a, b)
	began := time.Now()
	h.RequestOverride(200, "PATCH", a.ID, `{"state":"drain","load_balancing_weight":9,"tags":{"canary":true},"reason":"disk","expires_in":"1h"}`, "X-Rollcall-Actor", "ann")
	h.RequestWithHeaders(201, "POST", "/edsservice/"+h.Service+"?reason=more", localfleet.HostList(b.Port), "X-Rollcall-Actor", "bob")
	h.AwaitUpstreams(b)

	all := activeOverrides(h, "")
	host, list := all[a.ID], all[""]
	for _, o := range []inForce{host, list} {
		if age := o.Since.Sub(began.Truncate(time.Millisecond)); age < 0 || age > time.Since(began) || o.ID == "" || o.Service != h.Service {
			t.Errorf("in force: %+v", o)
		}
		var one inForce
		must.NoError(t, h.API.Get(harness.Context(t), "/overrides/"+o.ID, &one))
		if !reflect.DeepEqual(one, o) {
			t.Errorf("in the list: %+v, alone: %+v", o, one)
		}
	}
	if host.State != "drain" || host.Weight != 9 || host.Tags["canary"] != true || host.Actor != "ann" || host.Reason != "disk" || host.Until.Sub(host.Since) != time.Hour {
		t.Errorf("for the host: %+v", host)
	}
	if list.Mode != "merge" || len(list.Hosts) != 1 || list.Hosts[0].Port != b.Port || list.Actor != "bob" || list.Reason != "more" || !list.Until.IsZero() {
		t.Errorf("for the list: %+v", list)
	}
	if len(all) != 2 || len(activeOverrides(h, "?service="+h.Service)) != 2 || len(activeOverrides(h, "?service=other")) != 0 {
		t.Errorf("the active overrides are %+v", all)
	}

	wrong := strings.Repeat("0", len(host.ID))
	for _, method := range []string{"GET", "DELETE"} {
		h.Request(http.StatusNotFound, method, "/overrides/"+wrong, "")
	}
	h.Request(http.StatusNoContent, "DELETE", "/overrides/"+host.ID, "")
	h.AwaitUpstreams(a, b)
	h.Request(http.StatusNotFound, "DELETE", "/overrides/"+host.ID, "")
	h.Request(http.StatusNoContent, "DELETE", "/overrides/"+list.ID+"?reason=enough", "")
	if left := activeOverrides(h, ""); len(left) > 0 {
		t.Errorf("in force is still %+v", left)
	}
	h.AwaitUpstreams(a, b)
}

// loads are what Envoys report of requests, each second something else. No object begins with them,
// some end with them.
var loads = regexp.MustCompile(`,"load":\{[^}]*\}`)

// watchForChanges returns a function that fails the test if the overrides, the hosts or the audit have
// changed since.
func watchForChanges(h *harness.Fleet) func() {
	h.T.Helper()
	look := func() string {
		tag, service := h.RequestWithHeaders(200, "GET", "/edsservice/"+h.Service, "")
		service = loads.ReplaceAllString(service, "")
		return tag + service + h.Request(200, "GET", "/overrides", "") + h.Request(200, "GET", "/audit", "")
	}
	was := look()
	return func() {
		h.T.Helper()
		if is := look(); is != was {
			h.T.Errorf("what was refused has changed\n%s\nto\n%s", was, is)
		}
	}
}

func TestConditionalWriteToAListNeedsItsCurrentETag(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	a, b := h.AddUpstream(), h.AddUpstream()
	h.AwaitUpstreams(a, b)
	path, onlyA, onlyB := "/edsservice/"+h.Service, localfleet.HostList(a.Port), localfleet.HostList(b.Port)
	lists := func(want int, method, body, match string) string {
		t.Helper()
		tag, _ := h.RequestWithHeaders(want, method, path, body, "If-Match", match)
		return tag
	}
	nothing, _ := h.RequestWithHeaders(200, "GET", path, "")
	pinned := lists(200, "PUT", onlyA, nothing)
	h.AwaitUpstreams(a)
	// The service's description counts acknowledgements, which follow each of the two steps that remove b.
	h.AwaitRemoval(b)
	h.Eventually("Envoy has acknowledged the pin", func(ctx context.Context) error {
		var s client.Service
		err := h.API.Get(ctx, path, &s)
		if err == nil && slices.ContainsFunc(s.Hosts, func(e client.Host) bool { return e.Acked.Have != 1 }) {
			err = fmt.Errorf("the endpoints are %+v", s.Hosts)
		}
		return err
	})
	same := watchForChanges(h)
	for _, match := range []string{nothing, "W/" + nothing, `"x"`, `"x", "y"`, `"` + strings.Trim(pinned, `"`) + `x"`} {
		lists(412, "PUT", onlyB, match)
		lists(412, "POST", onlyB, match)
		lists(412, "DELETE", "", match)
	}
	for _, malformed := range []string{strings.Trim(pinned, `"`), `"` + strings.Trim(pinned, `"`), pinned + pinned, ""} {
		lists(400, "PUT", onlyB, malformed)
		lists(400, "DELETE", "", malformed)
	}
	lists(409, "POST", onlyB, pinned) // the client has seen the list, which exists
	h.RequestWithHeaders(412, "POST", "/edsservice/unknown-service", onlyB, "If-Match", "*")
	h.AwaitUpstreams(a)
	same()

	h.RequestOverride(200, "PATCH", a.ID, `{"load_balancing_weight":2}`) // the service's ETag covers it, too
	lists(412, "DELETE", "", pinned)
	again, _ := h.RequestWithHeaders(200, "GET", path, "")
	if lists(200, "PUT", onlyB, `"x", `+again) == again {
		t.Error("a changed list has the tag that it had")
	}
	h.AwaitUpstreams(b)
	lists(200, "PUT", onlyA, "*")
	h.AwaitUpstreams(a)
	lists(204, "DELETE", "", "*")
	h.AwaitUpstreams(a, b)
	lists(404, "DELETE", "", "*")
}

// Of many operators who have seen the same state and pin at the same time, one succeeds.
func TestOnlyOneOfConcurrentConditionalWritesSucceeds(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	us := []*localfleet.Upstream{h.AddUpstream(), h.AddUpstream(), h.AddUpstream()}
	h.AwaitUpstreams(us...)
	seen, _ := h.RequestWithHeaders(200, "GET", "/edsservice/"+h.Service, "")
	won := make([]int, len(us))
	var mu sync.Mutex
	var operators sync.WaitGroup
	for i := range 4 * len(us) {
		req := must.Get(http.NewRequestWithContext(harness.Context(t), "PUT", "http://"+h.Addresses.HTTP+"/edsservice/"+h.Service, strings.NewReader(localfleet.HostList(us[i%len(us)].Port))))(t)
		req.Header.Set("Content-Type", "application/json")
		req.Header.Set("If-Match", seen)
		operators.Go(func() {
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Error(err)
				return
			}
			defer resp.Body.Close()
			mu.Lock()
			defer mu.Unlock()
			switch resp.StatusCode {
			case http.StatusOK:
				won[i%len(us)]++
			case http.StatusPreconditionFailed:
			default:
				t.Errorf("status %d", resp.StatusCode)
			}
		})
	}
	operators.Wait()
	first := -1
	for i, n := range won {
		if n > 1 || (n == 1 && first >= 0) {
			t.Fatalf("so many were first: %v", won)
		}
		if n == 1 {
			first = i
		}
	}
	if first < 0 {
		t.Fatal("no operator succeeded")
	}
	h.AwaitUpstreams(us[first])
}
