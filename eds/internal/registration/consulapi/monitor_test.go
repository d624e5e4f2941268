package consulapi

import (
	"encoding/json"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

const (
	webAddr  = "10.0.0.7:80"
	webCheck = "service:web"
)

// withHTTPCheck returns the definition of a service whose check runs every second, with additional fields.
func withHTTPCheck(fields string) string {
	return `{"Name":"web","Port":80,"Check":{"HTTP":"http://web.test/health","Interval":"1s"` + fields + `}}`
}

func TestNewCheckIsCriticalUntilItPasses(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.apps.set(webAddr, http.StatusServiceUnavailable)
		r.put(one, "service/register", withHTTPCheck(""))
		r.servesNone()
		if got := r.check(webCheck).Output; got != "HTTP GET http://web.test/health: 503 Service Unavailable" {
			t.Errorf("the output is %q", got)
		}
		r.apps.set(webAddr, hangs)
		sleep(time.Minute)
		r.servesNone()
		r.apps.set(webAddr, http.StatusOK)
		sleep(5 * time.Second)
		r.serves(webAddr, 1)

		r.apps.set(webAddr, http.StatusServiceUnavailable)
		r.put(one, "service/register", withHTTPCheck(""))
		r.serves(webAddr, 1) // Registering again keeps the status.
	})
}

func TestInitialStatusAppliesToAnHTTPCheck(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.apps.set(webAddr, hangs)
		r.put(one, "service/register", withHTTPCheck(`,"Status":"PASSING"`))
		r.serves(webAddr, 1)
	})
}

func TestThresholdsCountConsecutiveResults(t *testing.T) {
	for fields, want := range map[string]string{
		``:                            "pcccc ppp",
		`,"FailuresBeforeCritical":1`: "ccccc ppp",
		`,"FailuresBeforeCritical":4`: "pppcc ppp",
		`,"FailuresBeforeCritical":4,"FailuresBeforeWarning":2,"SuccessBeforePassing":3`: "pwwcc ccp",
	} {
		withFixture(t, func(r *fixture) {
			r.put(one, "service/register", withHTTPCheck(`,"Status":"passing"`+fields))
			var got []string
			for _, phase := range []struct{ status, checks int }{{500, 5}, {200, 3}} {
				r.apps.set(webAddr, phase.status)
				var seen strings.Builder
				for range phase.checks {
					sleep(time.Second)
					seen.WriteString(r.check(webCheck).Status[:1])
				}
				got = append(got, seen.String())
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s: the initials of the statuses are %q, want %q", fields, got, want)
			}
		})
	}
}

func TestStatus429IsAWarningThatKeepsTraffic(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.apps.set(webAddr, http.StatusTooManyRequests)
		r.put(one, "service/register", withHTTPCheck(""))
		sleep(time.Minute)
		r.wantStatus(webCheck, warning)
		r.serves(webAddr, 1)
		if status, text := r.ask(one, http.MethodGet, "health/service/name/web?format=text", ""); status != 429 || text != warning {
			t.Errorf("the service's health is %d %s", status, text)
		}
	})
}

func TestAllChecksOfAServiceMustPass(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put(one, "service/register", `{"Name":"web","Port":80,"Checks":[{"TCP":"a:80","Interval":"1s"},
			{"TCP":"a:81","Interval":"1s"},{"HTTP":"http://a:82/","Interval":"1s"}]}`)
		for _, fault := range []struct {
			address string
			status  int
		}{{"10.0.0.7:81", refuses}, {"10.0.0.7:81", drops}, {"10.0.0.7:82", 500}} {
			r.serves(webAddr, 1)
			r.apps.set(fault.address, fault.status)
			sleep(20 * time.Second)
			r.servesNone()
			r.apps.set(fault.address, http.StatusOK)
			sleep(5 * time.Second)
		}
	})
}

func TestHangingCheckMarksTheEndpointAsHanging(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put(one, "service/register", withHTTPCheck(""))
		r.apps.set(webAddr, hangs)
		sleep(time.Minute)
		if health := r.only().Endpoint.Health; health != fleet.Hanging {
			t.Errorf("the endpoint is %s", health)
		}
	})
}

func TestProcessThatTakesOverAPortMustPassFirst(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put(one, "service/register", withHTTPCheck(`,"FailuresBeforeCritical":100`))
		r.dead.Store(true)
		sleep(2 * time.Second)
		r.apps.set(webAddr, http.StatusServiceUnavailable)
		r.dead.Store(false)
		r.put(one, "service/register", withHTTPCheck(`,"FailuresBeforeCritical":100`))
		r.servesNone()
	})
}

const slowCheck = `{"Name":"web","Port":80,"Check":{"HTTP":"http://web.test/health","Interval":"1h","FailuresBeforeCritical":5}}`

func TestIntervalOfACheckDoesNotApplyToTheProbeOfThePort(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put(one, "service/register", slowCheck)
		reg, member, _ := r.store.Lookup(netip.MustParseAddrPort(webAddr))
		stored, err := fleet.Decode(reg.Metadata)
		if err != nil || stored.Probe.Interval != 0 || member.Probe.Interval != 0 {
			t.Fatalf("the probe is %+v, and is stored as %+v: %v", member.Probe, stored.Probe, err)
		}

		// Records stored up to 0.7.0 have the interval. It applies only if the prober runs the check itself.
		for p, want := range map[fleet.Probe]time.Duration{
			{Kind: fleet.ProbeTCP, OnBehalf: true, Interval: time.Hour}:             0,
			{Kind: fleet.ProbeHTTP, Path: "/", OnBehalf: true, Interval: time.Hour}: time.Hour,
		} {
			stored.Probe = p
			if reg.Metadata, err = fleet.Encode(stored); err != nil {
				t.Fatal(err)
			}
			if got, err := reg.Member(); err != nil || got.Probe.Interval != want {
				t.Errorf("the stored probe %+v gives %+v, want the interval %s: %v", p, got, want, err)
			}
		}
	})
}

// setDead changes the prober's verdict, and lets the checks react to it.
func (r *fixture) setDead(isDead bool) {
	r.dead.Store(isDead)
	r.Update(r.decide())
	synctest.Wait()
}

func TestCheckRunsAtOnceWhenThePortOpensAgain(t *testing.T) {
	for status, want := range map[int]string{http.StatusOK: passing, http.StatusServiceUnavailable: critical} {
		withFixture(t, func(r *fixture) {
			r.put(one, "service/register", slowCheck)
			r.setDead(true)
			r.wantStatus(webCheck, critical)
			r.apps.set(webAddr, status)
			r.setDead(false)
			r.wantStatus(webCheck, want)
		})
	}
}

func TestCheckKeepsItsIntervalWhileThePortIsOpen(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.apps.set(webAddr, http.StatusServiceUnavailable)
		r.put(one, "service/register", slowCheck)
		r.apps.set(webAddr, http.StatusOK)
		r.put(one, "service/maintenance/web?enable=true", "") // This changes the endpoint, but not its port.
		r.put(one, "service/maintenance/web?enable=false", "")
		sleep(59 * time.Minute)
		r.servesNone()
		sleep(time.Minute)
		r.serves(webAddr, 1)
	})
}

func TestProcessThatOpensThePortBeforeTheCheckIsRefusedMustPassFirst(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put(one, "service/register", slowCheck)
		r.serves(webAddr, 1)
		r.apps.set(webAddr, http.StatusServiceUnavailable)
		r.reopened.Store(true)
		r.setDead(true)
		r.setDead(false)
		r.servesNone()
	})
}

func TestServerThatAloneCannotConnectStopsFailingTheCheck(t *testing.T) {
	var history checkHistory
	c := check{Status: passing, Run: &checkRun{}}
	refused := checkAttempt{Outcome: healthcheck.Refused, at: time.Now(), machineAnswers: true}
	if history.apply(&c, refused); c.Status != critical {
		t.Fatalf("after a refusal, the check is %s", c.Status)
	}
	c.Status = passing // Another server has got through.
	if history.apply(&c, refused); c.Status != passing {
		t.Errorf("after the next refusal, the check is %s", c.Status)
	}
}

func TestMachineThatIsCutOffKeepsItsServices(t *testing.T) {
	for _, status := range []int{http.StatusOK, http.StatusServiceUnavailable} { // The check's result when the link fails.
		withFixture(t, func(r *fixture) {
			r.apps.set(webAddr, status)
			r.put(one, "service/register", withHTTPCheck(`,"DeregisterCriticalServiceAfter":"1m"`))
			r.cutOff.Store(true)
			sleep(time.Hour)
			r.apps.set(webAddr, http.StatusOK)
			r.cutOff.Store(false)
			sleep(5 * time.Second)
			r.serves(webAddr, 1)
		})
	}
}

func TestFailingCheckOnAReachableMachineDeregistersItsService(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.apps.set(webAddr, http.StatusServiceUnavailable)
		r.put(one, "service/register", withHTTPCheck(`,"DeregisterCriticalServiceAfter":"1m"`))
		if sleep(90 * time.Second); r.only() != nil {
			t.Error("the service is still registered")
		}
	})
}

func TestOnlyASenderOnLoopbackGetsChecksOnLoopback(t *testing.T) {
	for from, want := range map[string]string{"127.0.0.1:1": passing, one: critical} {
		withFixture(t, func(r *fixture) {
			r.apps.set("10.0.0.7:81", refuses)
			r.put(from, "service/register", `{"Name":"web","Port":80,"Check":{"HTTP":"http://127.0.0.1:81/","Interval":"1s"}}`)
			r.wantStatus(webCheck, want)
		})
	}
}

func TestUpgradeKeepsTheStatusOfAnOlderServersCheck(t *testing.T) {
	withFixture(t, func(r *fixture) {
		addr := netip.MustParseAddrPort(webAddr)
		_, _, err := r.store.Put(regstore.Request{
			By: fleet.Registered{By: "10.0.0.7"},
			Member: fleet.Member{
				Version: fleet.FormatVersion, Service: "web", Endpoint: fleet.Endpoint{Addr: addr, Weight: 1},
				Probe: fleet.Probe{Kind: fleet.ProbeHTTP, Path: "/health"},
			},
			Names: []string{"10.0.0.7 service web", "10.0.0.7 check service:web"}, TTL: regstore.Unlimited,
			Note: json.RawMessage(`{"Service":{"ID":"web","Service":"web","Tags":[],"Port":80,"Weights":{"Passing":1}},
					"Checks":[{"ID":"service:web","Type":"http","Status":"critical","Path":"/health","Port":80,"Interval":1000000000}]}`),
		})
		if err != nil {
			t.Fatal(err)
		}
		r.wantStatus(webCheck, passing)
		r.apps.set(webAddr, http.StatusServiceUnavailable)
		r.put(one, "service/maintenance/web?enable=false", "")
		r.serves(webAddr, 1)
		sleep(2 * time.Second)
		r.servesNone()
		if got := r.apps.lastRequest(); got != webAddr+" /health" {
			t.Errorf("the converted check requests %s", got)
		}
	})
}

func TestResultOfACheckIsNotARenewal(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put(one, "service/register", `{"Name":"web","Port":80,"Checks":[{"TTL":"10s","Status":"passing"},{"HTTP":"http://a/","Interval":"1s"}]}`)
		before, _, _ := r.store.Lookup(r.only().Endpoint.Addr)
		sleep(6 * time.Second)
		r.apps.set(webAddr, http.StatusServiceUnavailable)
		sleep(6 * time.Second)
		after, _, _ := r.store.Lookup(before.Addr)
		if renewal, _ := r.store.Renewal(probe.KeyOf(r.only())); !renewal.Overdue || after.Stated != before.Stated {
			t.Errorf("the renewal is %+v, and the last statement has moved from %v to %v", renewal, before.Stated, after.Stated)
		}
		r.servesNone()
	})
}

func TestGRPCCheckAsksTheHealthService(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, states := grpc.NewServer(), health.NewServer()
	states.SetServingStatus("down", grpc_health_v1.HealthCheckResponse_NOT_SERVING)
	grpc_health_v1.RegisterHealthServer(server, states)
	served := make(chan error)
	go func() { served <- server.Serve(lis) }()
	defer func() { server.Stop(); <-served }()
	runner := healthcheck.Runner{Dial: new(net.Dialer).DialContext}
	for service, want := range map[string]string{"": "success", "/down": "NOT_SERVING", "/unknown": "gRPC status code 5"} {
		spec, err := (&checkDefinition{GRPC: lis.Addr().String() + service, Timeout: duration(time.Minute)}).toSpec()
		if err != nil {
			t.Fatal(err)
		}
		got := runner.Run(t.Context(), spec, "127.0.0.1")
		if !strings.HasSuffix(got.Output, want) || (got.Outcome == healthcheck.Passed) != (service == "") {
			t.Errorf("service %q: got %+v, want %s", service, got, want)
		}
	}
}
