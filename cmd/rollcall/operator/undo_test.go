package operator

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

func TestUndoOfASplitShowsWhoGetsTrafficAgain(t *testing.T) {
	r := newCanaryAPI(t)
	r.runSteps(
		step{"split web version=2 --ramp 5%/10m,100%", 0, ""},
		step{"ramp back web", 0, ""},
		step{"status", 0, "without it, 127.0.0.1:8082 would get traffic again"},
	)
	id := r.overrides()[0].ID
	asked, err := runAtTerminal(t, "n\n", "undo", id)
	if err == nil || !strings.Contains(asked, "including those at 0%: 127.0.0.1:8082") || len(r.overrides()) != 1 {
		t.Fatalf("after the answer no: error %v, and it printed %q", err, asked)
	}
	r.runSteps(
		step{"undo " + id, 0, "127.0.0.1:8082  no             yes           0%            50%\n"},
		step{"split web version=2:50% rest:", 0, ""},
	)
	said, err := runAtTerminal(t, "n\n", "undo", r.overrides()[0].ID, "--yes")
	if err != nil || !strings.Contains(said, "version=2:50% rest:50%") {
		t.Errorf("with --yes: error %v, and it printed %q", err, said)
	}
}

func TestRampBackOfAFixedSplitGivesTheCommandForZero(t *testing.T) {
	for shares, want := range map[string]string{
		"version=2:5% rest: --for 1h":                     "version=2:0% rest:100%",
		"version=1:95% version=2:5%":                      "version=1:100% version=2:0%",
		"version=1:95% rest:":                             "version=1:100% rest:0%",
		"version=2:100%":                                  "version=2:0% rest:100%",
		"version=1:70.1% version=2:0.1% rest: --overflow": "version=1:70.2% version=2:0% rest:29.8% with overflow",
	} {
		r := newCanaryAPI(t)
		r.typeLine("split web " + shares)
		got := rollcall(t.Context(), "ramp", "back", "web")
		if got.code != cli.ExitNotFound {
			t.Fatalf("%s: %+v", shares, got)
		}
		r.paste(got.err.Error(), want+" by ann, until revoked")
	}
	newCanaryAPI(t).runSteps(
		step{"split web version=2:0% rest:", 0, ""},
		step{"ramp back web", cli.ExitNotFound, "version=2 already gets no requests"},
	)
}

func TestUndoAllMentionsTheRoutesThatRemain(t *testing.T) {
	for services, want := range map[string]string{"web": "route revoked", "web=5 other=95": "a.test: to other by"} {
		r := newTestAPI(t)
		r.typeLine("route set a.test " + services)
		r.typeLine("near web zone")
		r.paste(r.assertWarning("undo web --all", "the route a.test still sends requests to web"), want)
	}
}

func TestUndrainSaysWhetherItRevokedAnything(t *testing.T) {
	newTestAPI(t).runSteps(
		step{"exclude web 127.0.0.1:8081", 0, ""},
		step{"undrain web 1f0c0", 0, "exclude revoked\n"},
		step{"weight web 1f0c0 5", 0, ""},
		step{"undrain web 1f0c0", 0, "nothing to revoke"},
		step{"drain 127.0.0.1:8082", 0, ""},
		step{"undrain 127.0.0.1:8082", 0, "drain revoked\n"},
	)
}
