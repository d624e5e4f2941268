package probe

import (
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

// The registrar's host has ended its stream, which no firewall does: what refuses then has ended, too.
func TestRegisteredProgramThatDiesWithItsRegistrarIsOutAtOnce(t *testing.T) {
	for name, script := range map[string]string{
		"together":                               "die ended 5ms =dead 1m =dead",
		"its machine does not say so":            "secret die ended 49ms =good 6ms =dead 1m =dead",
		"the registrar first":                    "leave ended 5ms =good quit 15ms =dead 1m =dead",
		"the registrar long before":              "leave ended 300ms =good quit 300ms =dead 1m =dead",
		"the program is closing as it is asked":  "leave accepts/1 ended quit 20ms =dead 1m =dead",
		"the registrar alone":                    "leave ended 1m =good quit 3s =dead",
		"another process takes the port":         "die ended 2s =dead unquit 1m =dead",
		"the same without a stream":              "die 5s =dead unquit 1m =dead",
		"the program restarts by itself":         "quit 5s =dead unquit 5s =good",
		"both ports were only blocked":           "walled 5s =dead passed 5s =good",
		"a stream that broke, and then a reject": "ended 10s rejected walled 3s =dead",
		"a stream that broke, and is back":       "ended 10s rejected 3s =contradicted passed 3s =good others walled 3s =contradicted",
	} {
		t.Run(name, func(t *testing.T) {
			runOnQuietFleet(t, 1, func(s *testbed) {
				before := len(s.port(0).get().dials)
				for word := range strings.FieldsSeq(script) {
					if want, ok := strings.CutPrefix(word, "="); ok {
						s.want(0, Verdict(want))
					} else if d, err := time.ParseDuration(word); err == nil {
						s.pass(d)
					} else {
						s.do(0, word)
					}
				}
				if n := len(s.port(0).get().dials) - before; strings.Contains(script, "1m =good") && n > 40 {
					t.Errorf("%d checks in a minute, in which this server has 20 turns", n)
				}
			}, func(s *testbed) {
				s.targets[0].ThirdParty, s.targets[0].Turn = true, healthcheck.Turn{Count: 3}
			})
		})
	}
}

func TestProgramThatDiedWithItsRegistrarStaysOutWhenTheTurnsChange(t *testing.T) {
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
