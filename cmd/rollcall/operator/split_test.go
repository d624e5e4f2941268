package operator

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

func TestAnOperatorSplitsAService(t *testing.T) {
	r := newTestAPI(t)
	r.runSteps(
		step{"split web version=2:5% rest: --dry-run", 0, "version=2"},
		step{"split web version=2:5% rest:", cli.ExitUsage, `95% of the requests of service "web" would fail, because a group has no endpoint in service: pass --yes`},
		step{"split web version=2:5% rest: --reason canary --for 1h --yes", 0, "web: version=2:5% rest:95% by ann, 60m left: canary\n"},
		step{"overrides web", 0, "web      split  version=2:5% rest:95%  ann"},
		step{"split web version=2:10% version=1:90% --overflow", 0, "web: version=1:90% version=2:10% with overflow by ann, 60m left: canary\n"},
		step{"split web auto", 0, "web: split removed; endpoints share the requests by their own weights again\n"},
		step{"split web auto", cli.ExitNotFound, "no override exists"},
	)
}

// Two of three endpoints would stay, and yet most requests would fail.
func TestADrainThatEmptiesAGroupHasToBeConfirmed(t *testing.T) {
	old := member(otherID, "web", 8083)
	old.Endpoint.Tags = map[string]string{"version": "1"}
	r := newTestAPIWith(t, member(firstID, "web", 8081), member(secondID, "web", 8082), old)
	const fail = `95% of the requests of service "web" would fail, because a group has no endpoint in service: pass --yes`
	r.runSteps(
		step{"split web version=2:5% version=1:95%", 0, ""},
		step{"drain web 127.0.0.1:8083", cli.ExitUsage, fail},
		step{"drain --tag version=1", cli.ExitUsage, fail},
		step{"drain --tag version=1 --yes", 0, "0 of 1 such endpoint is served\n"},
		step{"drain web 127.0.0.1:8081 --yes", 0, ""},
	)
}

func TestABadSplitIsRefusedBeforeItIsSent(t *testing.T) {
	r := newTestAPI(t)
	r.runSteps(
		step{"split wep version=2:5% rest:", cli.ExitNotFound, "known services are"},
		step{"split web version=2", cli.ExitUsage, `"version=2" has no share: want TAG=VALUE:SHARE`},
		step{"split web version:5%", cli.ExitUsage, `"version:5%" is not a group`},
		step{"split web version=2:x", cli.ExitUsage, `the share of "version=2" is "x": want 0% to 100%`},
		step{"split web version=2:5% stage=b:95%", cli.ExitUsage, `the tags "version" and "stage": want one tag`},
		step{"split web version=2:5% version=2:95%", cli.ExitUsage, "given twice"},
		step{"split web version=2:60% version=1:60% rest:", cli.ExitUsage, "nothing remains for the rest"},
		step{"split web version=2:5%", cli.ExitUsage, "the shares add up to 5 %"},
	)
}

func TestAnOperatorSteersARamp(t *testing.T) {
	r := newTestAPI(t)
	r.runSteps(
		step{"ramp pause web", cli.ExitNotFound, `service "web" has no ramp`},
		step{"split web version=2:100% --for 1h", 0, "60m left"},
		step{"split web version=2 --ramp 5%/10m,100% --for 1h --yes", cli.ExitUsage, "a ramp has no end"},
		step{"split web version=2 --ramp 5%/10m,25%/30m,50% --overflow", 0, "web: version=2:5% rest:95% with overflow on a ramp to 50% by ann, until revoked\n"},
		step{"services", 0, "step 1 of 3"},
		step{"ramp pause web --reason errors", 0, "web: paused at step 1 of 3 by ann: errors\n"},
		step{"ramp back web", 0, "web: rolled back by ann\n"},
		step{"ramp go web", cli.ExitConflict, "the ramp was rolled back and cannot be resumed"},
		step{"split web version=2:5% rest: --ramp 5%/10m,100%", cli.ExitUsage, "--ramp takes one group without a share"},
		step{"split web version=2 --ramp 5%,100%", cli.ExitUsage, "needs a duration, such as 5%/10m"},
		step{"split web version=2 --ramp x/10m,100%", cli.ExitUsage, `step "x/10m" of the ramp has no share`},
		step{"split web version=2 --ramp 5%/10m,100% --abort-on fire", cli.ExitUsage, `abort_on has "fire"`},
	)
}

func TestSplitWarnsAboutRollbackFlagsWithoutARamp(t *testing.T) {
	newTestAPI(t)
	const warning = "warning: --abort-on has no effect without --ramp"
	for args, want := range map[string]bool{
		"version=2:5% rest: --abort-on errors":           true,
		"version=2:5% rest:":                             false,
		"version=2 --ramp 5%/10m,100% --abort-on errors": false,
	} {
		stderr, err := runAtTerminal(t, "", strings.Fields("split web --dry-run "+args)...)
		if err != nil || strings.Contains(stderr, warning) != want {
			t.Errorf("%s: error %v, and it printed %q", args, err, stderr)
		}
	}
}

func TestRampBackWarnsIfNoEndpointIsLeft(t *testing.T) {
	only := member(firstID, "web", 8081)
	only.Endpoint.Tags = map[string]string{"version": "2"}
	r := newTestAPIWith(t, only)
	r.runSteps(step{"split web version=2 --ramp 60%/10m,100%", 0, ""})
	stderr, err := runAtTerminal(t, "", "ramp", "back", "web")
	if err != nil || !strings.Contains(stderr, "warning: web is left with no endpoint in service") {
		t.Errorf("error %v, and it printed %q", err, stderr)
	}
}

func TestExplicitShareOfTheRestIsNotReplacedByTheRemainder(t *testing.T) {
	s, err := parseSplit([]string{"version=2:5%", "rest:50%"})
	if err != nil || *s.Rest != 50 {
		t.Errorf("got %+v, %v; want 50%% for the rest, so that the server rejects the sum", s, err)
	}
}
