package console

import (
	"net/http"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// openTwoVersions opens the screen of a service that has one endpoint each of the versions 1 and 2, and returns their addresses.
func openTwoVersions(t *testing.T) (h *harness.Fleet, c webconsole.Tab, first, second string) {
	h = harness.New(t)
	h.AddEDS()
	first = localfleet.LoopbackAddr(h.AddUpstream("--tag", "version=1", "--weight", "3").Port)
	second = localfleet.LoopbackAddr(h.AddUpstream("--tag", "version=2").Port)
	h.AwaitServedCount(h.Service, 2)
	c = webconsole.Open(h)
	c.Visit("#/services/myservice")
	c.AwaitText("2 of 2 in service")
	return h, c, first, second
}

func TestSplitAndPinDialogsStoreTheSameAsTheCLI(t *testing.T) {
	harness.Parallel(t)
	h, c, first, second := openTwoVersions(t)
	stored := func() string { return h.Request(http.StatusOK, http.MethodGet, "/declared", "") }
	// Waiting for the outcome ensures that the write has been stored.
	submit := func(button string) {
		t.Helper()
		c.AwaitPreview()
		c.AwaitText("2 of 2 endpoints will be in service")
		c.Click("", button)
		c.AwaitText("The change is active")
		c.Click("", "Close")
	}
	for _, expiry := range []string{"forever", "3h"} {
		h.Rollcall("split", h.Service, "version=2:5%", "rest:", "--for", expiry)
		byCLI := stored()
		h.Rollcall("split", h.Service, "version=2:20%", "rest:")
		c.Click("", "Split traffic")
		c.Fill("version=2", "5")
		c.AwaitText("version=2 gets 5%")
		submit("Split")
		if byConsole := stored(); byConsole != byCLI {
			t.Errorf("the console stored\n%s\nand the CLI\n%s", byConsole, byCLI)
		}
	}

	c.Click("", "Pin or add endpoints")
	c.Fill("Duration", "")
	submit("Save")
	byConsole := stored()
	harness.AssertContains(t, byConsole, `"load_balancing_weight":3`)
	h.Rollcall("unpin", h.Service)
	h.Rollcall("pin", h.Service, first, second)
	if byCLI := stored(); byCLI != byConsole {
		t.Errorf("the console pinned\n%s\nand the CLI\n%s", byConsole, byCLI)
	}
}

func TestStaleDrainDialogAsksBeforeItEmptiesTheService(t *testing.T) {
	harness.Parallel(t)
	h, c, first, second := openTwoVersions(t)
	c.Click(first, "Change")
	c.AwaitText("1 of 2 endpoints, with 75% of the traffic")
	h.Rollcall("drain", h.Service, second)
	c.Click("", "Drain")
	c.AwaitText("The endpoints have changed since the preview")
	h.AwaitServedCount(h.Service, 1)

	c.AnswerConfirmations(true)
	c.Submit("Drain")
	c.AwaitConfirmation("myservice would have no endpoints in service")
	h.AwaitServedCount(h.Service, 0)
}

func TestStaleDrainDialogAsksBeforeItLeavesOnlyACanary(t *testing.T) {
	harness.Parallel(t)
	h, c, first, _ := openTwoVersions(t)
	c.Click(first, "Change")
	c.AwaitText("1 of 2 endpoints, with 75% of the traffic")
	h.Rollcall("split", h.Service, "version=2:10%", "rest:")
	c.Click("", "Drain")
	c.AwaitText("The endpoints have changed since the preview")
	h.AwaitServedCount(h.Service, 2)

	c.AnswerConfirmations(true)
	c.Submit("Drain")
	c.AwaitConfirmation("90% of the requests to myservice would fail")
	h.AwaitServedCount(h.Service, 1)
}

func TestStaleDialogForSeveralEndpointsDrainsNoneOfThem(t *testing.T) {
	harness.Parallel(t)
	h, c, first, second := openTwoVersions(t)
	third := localfleet.LoopbackAddr(h.AddUpstream().Port)
	c.Visit("#/services/myservice?on=" + first + "," + second)
	c.AwaitText("3 of 3 in service")
	c.Click("", "Change 2 endpoints")
	c.AwaitText("2 of 3 endpoints, with")
	h.Rollcall("drain", h.Service, third)
	c.Click("", "Drain")
	c.AwaitText("The endpoints have changed since the preview")
	h.AwaitServedCount(h.Service, 2)
}

func TestStaleUnpinDialogKeepsAnotherOperatorsPin(t *testing.T) {
	harness.Parallel(t)
	h, c, first, second := openTwoVersions(t)
	h.Rollcall("pin", h.Service, first)
	c.Click("", "Unpin")
	c.AwaitText("2 of 2 endpoints will be in service")
	h.Rollcall("pin", h.Service, second, "--actor", "bob", "--reason", "bad deploy")
	c.Click("", "Remove")
	c.AwaitText("Close this dialog and review that change")
	harness.AssertContains(t, h.Request(http.StatusOK, http.MethodGet, "/overrides", ""), "bad deploy")
}
