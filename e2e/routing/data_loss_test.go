package routing

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const dataLost = "it has lost its data"

// The new database knows neither the routes, nor that wiki has a login and that ledger is internal.
func TestEnvoyKeepsItsRoutesAndLoginsUntilALossOfDataIsDismissed(t *testing.T) {
	const ledgerURL, newURL = "https://ledger.example.org/", "https://new.example.org/"
	forEachADS(t, func(s *loginSite, api envoy.API) {
		s.Rollcall("set", "ledger", "--internal", "--ahead")
		ledger := s.startProtectedApp()
		s.register("ledger", ledger, "")
		s.Rollcall("route", "set", "ledger.example.org", "ledger", "--wait")

		late := s.newProxy()
		s.callDuring(shopURL, func() {
			must.NoError(s.T, s.server.Stop(harness.Context(s.T)))
			must.NoError(s.T, os.RemoveAll(filepath.Dir(harness.DatabaseOf(s.Fleet))))
			s.server = s.AddEDS()
			s.register("gate", s.gate, "")
			s.register("wiki", s.wiki, "")
			s.register("ledger", ledger, "")
			s.addOpenApp("shop")
			// With as many routes as Envoy has, the server no longer withholds them merely because it has just started.
			for host, service := range map[string]string{"new": "shop", "ledger": "ledger", "wiki": "wiki"} {
				s.Rollcall("route", "set", host+".example.org", service)
			}
			awaitProblem(s, dataLost)
			must.NoError(s.T, s.server.Stop(harness.Context(s.T)))
			s.server = s.AddEDS()
			s.AwaitLogLine(s.server, "client connected")
			s.AwaitOutput(5, []string{dataLost}, "route", "set", "new.example.org", "shop", "--wait-timeout", "1s")
			s.AwaitOutput(5, []string{dataLost, "rollcall dismiss wiped"}, "status")
			s.assertAsks(wikiURL)
			s.awaitStatus(ledgerURL, http.StatusNotFound)

			// A deploy still reaches Envoy.
			s.Rollcall("weight", "wiki", s.wiki.Listener.Addr().String(), "2", "--wait")

			// An Envoy that starts now would serve wiki without its login.
			must.Get(late.StartDynamicEnvoy(string(api), "--node-id", "late"))(s.T)
			s.AwaitOutput(5, []string{"sends no routes to an Envoy that has none"},
				"route", "set", "new.example.org", "shop", "--wait-timeout", "1s")
			got, err := late.Proxy(harness.Context(s.T), http.MethodGet, "wiki.example.org", "/")
			if err == nil && got.StatusCode != http.StatusNotFound {
				s.T.Errorf("the Envoy that started during the loss responds with %d", got.StatusCode)
			}
		}, http.StatusOK)

		s.Rollcall("set", "wiki", "--forward-auth", "gate/check")
		s.Rollcall("set", "ledger", "--internal")
		s.Rollcall("dismiss", "wiped")
		s.awaitStatus(newURL, http.StatusOK)
		s.awaitStatus(shopURL, http.StatusNotFound)
		late.AwaitProxied("wiki.example.org", "/", http.StatusUnauthorized, "")
		if n := s.unapproved.Load(); n > 0 {
			s.T.Errorf("%d requests have reached a protected or internal application", n)
		}
	})
}

func TestPeerThatBringsTheOldDataEndsALossOfData(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	p.AddUpstream()
	p.AddDynamicEnvoy(envoy.DeltaADS)
	p.Rollcall("route", "set", "shop.example.org", p.Service, "--wait")
	for _, server := range []*localfleet.Process{p.Servers[1], p.Servers[0]} {
		must.NoError(t, server.Stop(harness.Context(t)))
	}
	must.NoError(t, os.RemoveAll(filepath.Dir(harness.DatabaseOf(p.Fleet))))
	p.Start(0)
	harness.AwaitFinding(t, p.APIs[0], "wiped", "", true)

	p.Start(1)
	harness.AwaitFinding(t, p.APIs[0], "wiped", "", false)
	p.AwaitOutput(0, nil, "route", "set", "new.example.org", p.Service, "--wait-timeout", "1s")
	p.AwaitProxied("new.example.org", "/", http.StatusOK, "")
	p.AwaitProxied("shop.example.org", "/", http.StatusOK, "")
}
