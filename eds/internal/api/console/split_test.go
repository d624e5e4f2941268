package console

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

// openSplitShop opens the page of a service whose ramp to version 3 is in the given state, and gives that version 0%.
func openSplitShop(t *testing.T, ramp object, problems []object, hosts ...object) *canned {
	t.Helper()
	service := withField(shopService(hosts...), "split", object{
		"ramp": ramp,
		"groups": []object{
			{"name": "version=3", "share": 0, "reached": 0, "served": 0}, {"name": "the rest", "share": 100, "reached": 100, "served": 1},
		},
		"override": object{
			"id": "shop/split", "actor": "ann", "since": ago(time.Hour),
			"split": object{"tag": "version", "shares": object{"3": 0}, "rest": 100, "ramp": []object{{"share": 0, "for": "1h"}, {"share": 100}}},
		},
	})
	verdict := withField(read(t, "incident.json")["verdict"].(object), "problems", append([]object{}, problems...))
	return openShop(t, "#/services/shop", object{"edsservice/shop": service, "verdict": verdict})
}

func TestServicePageHasOneBannerForASplit(t *testing.T) {
	t.Parallel()
	old, canary := shopHost("10.0.0.7", "2"), withField(withField(shopHost("10.0.0.8", "3"), "served", false), "condition", "out")
	automatic := object{"state": "back", "actor": "rollcall", "reason": "9 of 20 requests failed"}
	byHand := object{"state": "back", "actor": "bob"}
	problems := []object{
		{"kind": "ramp", "service": "shop", "text": "rolled back"},
		{"kind": "part", "service": "shop", "text": "one is down"},
		{"kind": "failing", "service": "shop", "text": "attempts fail"},
	}
	const buttons = " Start a new ramp Revoke"
	for want, c := range map[string]*canned{
		"version=3 was rolled back automatically: 9 of 20 requests failed It gets no requests while the split lasts. " +
			"Stop its endpoint first, and then revoke the split." + buttons: openSplitShop(t, automatic, problems, old, canary),
		"version=3 was rolled back by bob Its endpoints have stopped, so revoke the split. " +
			"Until you do, a new endpoint with version=3 gets no requests." + buttons: openSplitShop(t, byHand, nil, old),
		"version=3 was rolled back by bob No other endpoint is in service. " +
			"Start the previous version, or revoke the split to let version=3 serve again." + buttons: openSplitShop(t, byHand, nil, canary),
		"The ramp to version=3 has finished Its split has no effect any more, " +
			"so you can revoke it or leave it in place. Revoke": openSplitShop(t, object{"state": "done", "finished": true}, nil, old),
		"Traffic split: version=3: 0% · the rest (1 endpoint): 100% Override by ann. No expiry. Revoke": openSplitShop(t, nil, nil, old, canary),
	} {
		c.awaitTexts("main :is(.banner, .trouble)", want)
	}

	down := downHost(shopHost("10.0.0.9", "2"), "dead")
	failing := withField(old, "load", object{"requests_per_second": 10, "failed_per_second": 5, "in_flight": 0})
	openSplitShop(t, automatic, problems, failing, down, canary).awaitTexts(".trouble b", "one is down | attempts fail")
}

func TestServicePageSaysThatARampHasHadNoRequest(t *testing.T) {
	t.Parallel()
	untested := object{"state": "done", "step": 2, "of": 2, "untested_since": "2020-01-02T03:04:05Z"}
	openSplitShop(t, untested, nil, shopHost("10.0.0.8", "3")).shows("step 2 of 2 · no request reported since counting began")
}

func TestServicePageSaysThatARampHasNothingToRollBackTo(t *testing.T) {
	t.Parallel()
	waiting := object{"state": "running", "step": 1, "of": 2, "waiting": "9 of 20 requests failed"}
	c := openSplitShop(t, waiting, nil, shopHost("10.0.0.8", "3"))
	c.shows("step 1 of 2 · waiting for a healthy endpoint to roll back to: 9 of 20 requests failed")
}

func TestServicePageSaysThatARampsStepIsHeld(t *testing.T) {
	t.Parallel()
	held := object{"state": "running", "step": 1, "of": 2, "held": true}
	openSplitShop(t, held, nil, shopHost("10.0.0.8", "3")).shows("step 1 of 2 · the next step is due, but waits")
}

func TestListsOfOverridesSayWhichHaveNoEffect(t *testing.T) {
	t.Parallel()
	overrides := object{"overrides": []object{
		{"id": "a", "service": "shop", "host": "bad@web-1", "state": "drain", "since": ago(time.Hour), "unmatched": []string{"bad@web-1"}},
		{"id": "b", "service": "shop", "host": "split", "since": ago(time.Hour), "finished": true, "split": object{"tag": "version", "shares": object{"3": 100}}},
	}}
	for _, screen := range []string{"#/overrides", "#/services"} {
		c := openShop(t, screen, object{"overrides": overrides}, shopHost("10.0.0.7", "3"))
		c.shows("nothing is running under the name bad@web-1")
		c.shows("its ramp has finished, so it has no effect")
	}
}

func TestServicePageShowsAnEndpointsOwnWeightDuringASplit(t *testing.T) {
	t.Parallel()
	scaled := withField(shopHost("10.0.0.7", "2"), "tags", object{"version": "2", "load_balancing_weight": 3072})
	openSplitShop(t, nil, nil, withField(scaled, "base_weight", 3)).shows("100% 3 ✓")
}

func TestActivityPageMergesTheMarksOfARollbackThatWouldOverlap(t *testing.T) {
	t.Parallel()
	marks := []object{
		{"at": ago(time.Minute), "service": "shop", "text": override.RampRolledBack, "actor": override.SystemActor},
		{"at": ago(65 * time.Second), "service": "shop", "text": "split version"},
		{"at": ago(50 * time.Minute), "service": "shop", "text": "drain 10.0.0.8:80"},
	}
	c := openShop(t, "#/activity", object{"timeline": object{"marks": marks}, "verdict": emptyFleet(t)["verdict"]})
	c.shows("2 changes by operators")
	c.shows("Override shop ramp rolled back")
	c.until("[...document.querySelectorAll('.swimlane .cluster-icon')].map((icon) => icon.dataset.count ?? 1).join() === '1,2'")
	c.until("/split version[^]*ramp rolled back/.test(document.querySelector('.swimlane-icon:last-child').title)")
}
