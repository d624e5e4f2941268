package operator

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

func TestADecisionForAServiceThatNobodyKnowsIsRefused(t *testing.T) {
	r := newTestAPI(t)
	r.runSteps(
		step{"drain wbe 10.0.0.9:80", cli.ExitNotFound, `service "wbe" is unknown: it has no members and no overrides: known services are "web", "other"; use --ahead to set the override in advance`},
		step{"weight wbe 10.0.0.9:80 5", cli.ExitNotFound, `known services are "web", "other"; use --ahead`},
		step{"undrain wbe 10.0.0.9:80", cli.ExitNotFound, `known services are "web", "other"`},
		step{"hosts wbe", cli.ExitNotFound, `known services are "web", "other"`},
		step{"pin wbe 10.0.0.9:80", cli.ExitNotFound, `known services are "web", "other"`},
		step{"drain wbe 1f0c", cli.ExitNotFound, `known services are "web", "other"`},
	)
	if list := r.overrides(); len(list) > 0 {
		t.Errorf("in force is %+v", list)
	}
	r.runSteps(
		step{"exclude new 10.0.0.9:80 --ahead", 0, "no endpoint has this address yet"},
		step{"drain new 10.0.0.8:80", cli.ExitNotFound, "use --ahead"}, // The service is known only from an override.
		step{"drain new 10.0.0.8:80 --ahead", 0, "drain by ann"},
		step{"undrain new 10.0.0.9:80", 0, "no override"},
	)
}

func TestAServiceOfWhichADecisionIsInForceIsNotMisspelt(t *testing.T) {
	r := newTestAPI(t)
	r.runSteps(
		step{"drain new 10.0.0.9:80 --ahead", 0, "no endpoint has this address yet"},
		step{"overrides new", 0, "10.0.0.9:80"},
	)
	r.runSteps(step{"hosts new", 0, ""}, step{"pin new 10.0.0.9:80", 0, "10.0.0.9:80"})
}

func TestWhatIsMisspeltIsNotAnsweredWithNothing(t *testing.T) {
	r := newTestAPI(t)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if got := rollcall(ctx, "watch", "wbe"); got.code != cli.ExitNotFound || !strings.Contains(got.err.Error(), `known services are "web", "other"`) {
		t.Errorf("watched, exit code %d, %v", got.code, got.err)
	}
	r.runSteps(
		step{"overrides wbe", cli.ExitNotFound, `known services are "web", "other"`},
		step{"undrain web 10.0.0.99:80", cli.ExitNotFound, `no endpoint of service "web" has the address 10.0.0.99:80: known endpoints are "127.0.0.1:8081", "127.0.0.1:8082"`},
		step{"weight web 10.0.0.99:80 auto", cli.ExitNotFound, "no endpoint of service \"web\" has the address 10.0.0.99:80"},
		step{"undrain web 127.0.0.1:8081", 0, "no override"},
		step{"weight web 127.0.0.1:8081 auto", 0, "no override"},
		step{"weight web 10.0.0.99:80 5 --ahead", 0, "weight 5 by ann"},
		step{"weight web 10.0.0.99:80 auto", 0, "no override"},
	)
}

func TestADecisionIsTakenWhileNobodyCanSayWhetherTheServiceIsThere(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if req.Method == http.MethodGet {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		_, _ = io.WriteString(w, `{"service":"web","host":"10.0.0.9:80"}`)
	}))
	defer s.Close()
	if got := rollcall(t.Context(), "drain", "web", "10.0.0.9:80", "--server", s.URL); got.err != nil {
		t.Error(got.err)
	}
}

// The check takes several requests, and an application that was just started can register between two of them.
func TestServiceOrEndpointThatAppearsDuringTheCheckIsAccepted(t *testing.T) {
	const service = `{"hosts":[{"ip_address":"10.0.0.9","port":80}]}`
	for _, missingAtFirst := range []string{"/edsservice/web", "/edsservice/web/hosts/10.0.0.9:80"} {
		var hasAppeared atomic.Bool
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			switch path := req.URL.Path; {
			case path == missingAtFirst && !hasAppeared.Swap(true):
				w.WriteHeader(http.StatusNotFound)
			case path == "/overrides":
				_, _ = io.WriteString(w, `{"overrides":[]}`)
			case path == "/edsservice":
				_, _ = io.WriteString(w, `{"web":`+service+`}`)
			case path == "/edsservice/web":
				_, _ = io.WriteString(w, service)
			default:
				_, _ = io.WriteString(w, `{"service":"web","host":"10.0.0.9:80"}`)
			}
		}))
		defer s.Close()
		if got := rollcall(t.Context(), "drain", "web", "10.0.0.9:80", "--server", s.URL); got.err != nil {
			t.Errorf("with %s missing at first: %v", missingAtFirst, got.err)
		}
	}
}

func TestNamesThatAreMostAlikeAreSuggested(t *testing.T) {
	names := []string{"payments", "users", "basket", "payment-api", "search", "pay", "orders"}
	if got, want := suggestNames("service", "paymnets", names), `known services are "payments", "basket", "pay", "orders", "payment-api" and 2 more`; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if got := suggestNames("service", "x", nil); got != "no service is known" {
		t.Error(got)
	}
}
