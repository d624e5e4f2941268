package probe

import (
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

// The registrar is the member that registers a third-party application. A firewall never closes its stream cleanly, so
// a refused connection after a clean close shows that the application has exited too.
func TestApplicationIsMarkedDeadImmediatelyIfKilledWithTheProcessThatRegisteredIt(t *testing.T) {
	for name, script := range map[string]string{
		"both die together":                      "die ended 5ms =dead 1m =dead",
		"the machine sends no ICMP":              "secret die ended 49ms =good 6ms =dead 1m =dead",
		"the registrar dies first":               "leave ended 5ms =good quit 15ms =dead 1m =dead",
		"the registrar dies long before":         "leave ended 300ms =good quit 300ms =dead 1m =dead",
		"the application exits during a check":   "leave accepts/1 ended quit 20ms =dead 1m =dead",
		"only the registrar dies":                "leave ended 1m =good quit 3s =dead",
		"another process takes the port":         "die ended 2s =dead unquit 1m =dead",
		"the port is reused, without a stream":   "die 5s =dead unquit 1m =dead",
		"the application restarts by itself":     "quit 5s =dead unquit 5s =good",
		"both ports were only blocked":           "walled 5s =dead passed 5s =good",
		"a stream that broke, and then a reject": "ended 10s rejected walled 3s =dead",
		"a stream that broke, and is back":       "ended 10s rejected 3s =contradicted passed 3s =good others walled 3s =contradicted",
	} {
		t.Run(name, func(t *testing.T) {
			runOnQuietFleet(t, 1, func(s *testbed) {
				before := len(s.port(0).get().dials)
				for action := range strings.FieldsSeq(script) {
					if want, ok := strings.CutPrefix(action, "="); ok {
						s.want(0, Verdict(want))
					} else if d, err := time.ParseDuration(action); err == nil {
						s.pass(d)
					} else {
						s.do(0, action)
					}
				}
				if n := len(s.port(0).get().dials) - before; strings.Contains(script, "1m =good") && n > 40 {
					t.Errorf("got %d checks in a minute, want at most 40 for this server's 20 turns", n)
				}
			}, func(s *testbed) {
				s.targets[0].ThirdParty, s.targets[0].Turn = true, healthcheck.Turn{Count: 3}
			})
		})
	}
}

// The application dies together with the member that registered it, and then another process takes its port.
func TestPortReuseDoesNotReviveADeadEndpointAfterOneEDSServerLeaves(t *testing.T) {
	runOnQuietFleet(t, 1, func(s *testbed) {
		s.do(0, "die")
		s.pass(5 * time.Second)
		s.targets[0].Turn.Count--
		s.watch(s.targets...)
		s.do(0, "unquit")
		s.pass(time.Minute)
		s.want(0, Dead)
	}, func(s *testbed) {
		s.targets[0].ThirdParty, s.targets[0].Turn = true, healthcheck.Turn{Count: 3}
	})
}
