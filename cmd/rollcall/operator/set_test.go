package operator

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

func TestPreviewOfASettingShowsItsOldAndNewValue(t *testing.T) {
	newTestAPI(t).runSteps(
		step{"set web --internal --request-timeout 2m", 0, "internal: changed from false to true\n"},
		step{"set web --internal=false --dry-run", 0, "internal: would change from true to false\n"},
		step{"set web --request-timeout off --dry-run", 0, "request_timeout: would change from 2m0s to off\n"},
	)
}

func TestRepeatedRetryOnKeepsEveryStatus(t *testing.T) {
	newTestAPI(t).runSteps(
		step{"set web --retry-on 502 --retry-on 503,504", 0, "web: retry-on 502,503,504 by ann"},
		step{"set web --retry-on 502 --retry-on auto", cli.ExitUsage, `"502,auto" is not valid`},
		step{"set web --retry-on auto", 0, "web: no override of its settings\n"},
	)
}

func TestSetShowsThatATimeoutOrHoldReplacesFullScan(t *testing.T) {
	r := newTestAPI(t)
	wantPolicy := func(want string) {
		t.Helper()
		if got := strings.Join(strings.Fields(r.mustRun("set", "web")), " "); !strings.Contains(got, "lb-policy "+want+" near") {
			t.Errorf("the settings are %q, want the policy %q", got, want)
		}
	}
	const replaced = "adaptive operator ann (replaces full_scan because of a request timeout or hold)"
	r.mustRun("set", "web", "--lb-policy", "full_scan", "--request-timeout", "2m")
	wantPolicy(replaced)
	r.mustRun("set", "web", "--request-timeout", "auto", "--hold", "30s")
	wantPolicy(replaced)
	r.mustRun("set", "web", "--hold", "auto")
	r.mustRun("set", "other", "--request-timeout", "2m")
	wantPolicy("full_scan operator ann")
	r.mustRun("route", "set", "shop.example", "other=95", "web=5")
	wantPolicy(replaced)
}
