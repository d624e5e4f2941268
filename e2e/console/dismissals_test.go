package console

import (
	"net/http"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The problem is that a second service leads to the endpoint of a service with a login.
func TestDismissalLastsOnlyIfAskedAndCanBeUndone(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	app := localfleet.LoopbackAddr(h.AddUpstream("--service", "wiki").Port)
	h.AwaitServedCount("wiki", 1)
	h.SetLogin("wiki", "--users", "ann")
	h.Request(http.StatusCreated, http.MethodPost, "/edsservice/alias", harness.WeightedHosts(map[string]int{app: 1}))
	const problem = "the service alias leads to its endpoint"
	c := webconsole.Open(h)

	c.Click(problem, "Dismiss")
	c.AwaitText("It is reported again if it recurs")
	c.Click("", "This is normal here, so keep it dismissed if it recurs")
	c.AwaitText("It stays dismissed until you undo that")
	c.Fill("Reason", "internal alias")
	c.Submit("Dismiss")
	c.AwaitText("All is well")

	c.Visit("#/overrides")
	c.AwaitText("unprotected wiki alias 127.0.0.1 internal alias")
	c.Click("internal alias", "Undo")
	c.Submit("Undo")
	c.Visit("#/")
	c.Click(problem, "Dismiss")
	c.Submit("Dismiss")
	c.AwaitText("All is well")
	assertStored(c, "/dismissals", `"dismissals":[]`)
	c.AssertNoProblems()
}
