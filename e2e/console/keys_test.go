package console

import (
	"os"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
)

func TestGossipKeysAreSwitchedAndRemovedThroughDialogs(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	file := t.TempDir() + "/gossip.key"
	const keys = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAE=\nAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAI=\n"
	must.NoError(t, os.WriteFile(file, []byte(keys), 0o600))
	h.AddEDS("--gossip-key-file", file)
	c := webconsole.Open(h)
	c.Visit("#/pool")
	c.Click("", "Show which members have each key")

	c.Click("0 of 1 member", "Use")
	c.AwaitText("All members will encrypt with it")
	c.Fill("Reason", "yearly rotation")
	c.Submit("Use")
	assertStored(c, "/audit", "key used", "yearly rotation")
	c.Until("/1 of 1 member 1 of 1 member/.test(says(document.body))")
	c.Visit("#/")
	c.Visit("#/pool?keys=1")
	c.Click("0 of 1 member", "Remove")
	c.AwaitText("It will be removed from all of them")
	c.Submit("Remove")
	c.Until("document.querySelectorAll('[data-table=Keys] tbody tr').length === 1")
	c.AssertNoProblems()
}
