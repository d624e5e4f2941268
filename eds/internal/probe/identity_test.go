package probe

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// Each script begins before the first probe, as after a registration or a restart of the server. In addition to
// durations, verdicts and the actions of testbed.do, it can have these words:
//   - watch starts to probe.
//   - library lets a new process with an ID of its own respond, and plain a process without an ID.
//   - turn, tcp, http, path and port change the target, which replaces its watcher.
func TestIDOfAThirdPartyApplicationShowsATakeoverOnlyIfItSentNoneBefore(t *testing.T) {
	for name, script := range map[string]string{
		"it uses the library":                   "library watch 1s =good 1m =good",
		"it restarts":                           "library watch 2s quit 5s =dead library unquit 2s =good",
		"it restarts between two checks":        "library watch 2s library 2s =good",
		"it starts after its registrar":         "quit watch 5s =dead library unquit 2s =good",
		"it is unhealthy at first":              "library status/503 watch 5s =failing status/200 2s =good",
		"a gateway has no backend at first":     "plain status/502 watch 5s =failing turn library status/200 2s =good",
		"a gateway has backends of both kinds":  "library watch 2s plain 2s =good library 2s =good",
		"a server leaves":                       "library watch 2s turn plain 2s library 2s =good",
		"its TCP check becomes an HTTP check":   "library tcp watch 2s http 2s =good",
		"its check moves to the library's path": "plain watch 2s library path 2s =good",
		"its check moves to the library's port": "plain watch 2s library port 2s =good",

		"a takeover":                                                "plain watch 2s library 2s =replaced 1m =replaced",
		"a takeover after a refusal":                                "plain watch 2s quit 5s =dead library unquit 2s =replaced",
		"a takeover after a failure":                                "plain watch 2s status/503 5s =failing library status/200 2s =replaced",
		"a takeover after a server leaves":                          "plain watch 2s library turn 2s =replaced",
		"a takeover after both have exited":                         "library watch 2s die 5s =dead library unquit 1m =dead",
		"a takeover from a process that sent the registration's ID": "id/me watch 2s library 2s =replaced",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newTestbed(t, 1, 0)
				defer s.stop()
				s.targets[0].ThirdParty = true
				runIdentityScript(s, script)
			})
		})
	}
}

func TestMemberIsReplacedEvenIfTheFirstResponseHasAnotherID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestbed(t, 1, 0)
		defer s.stop()
		runIdentityScript(s, "library watch 2s =replaced id/me 2s =good plain path 2s =replaced")
	})
}

func runIdentityScript(s *testbed, script string) {
	s.t.Helper()
	target := &s.targets[0]
	changes := map[string]func(){
		"turn": func() { target.Turn.Count++ },
		"tcp":  func() { target.Kind = fleet.ProbeTCP },
		"http": func() { target.Kind = fleet.ProbeHTTP },
		"path": func() { target.Path = "/other" },
		"port": func() { target.Port = servingPort },
	}
	isWatched := false
	for word := range strings.FieldsSeq(script) {
		verdict, isVerdict := strings.CutPrefix(word, "=")
		d, err := time.ParseDuration(word)
		switch {
		case isVerdict:
			s.want(0, Verdict(verdict))
		case err == nil:
			s.pass(d)
		case word == "watch":
			isWatched = true
			s.watch(*target)
		case word == "library":
			s.do(0, "id/"+uuid.NewString())
		case word == "plain":
			s.do(0, "id/")
		case changes[word] != nil:
			changes[word]()
			if isWatched {
				s.watch(*target)
			}
		default:
			s.do(0, word)
		}
	}
}
