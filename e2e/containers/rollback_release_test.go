package containers

import (
	"regexp"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The page has two ways back: its own command with the previous tag, and the command that the update prints.
func TestReleaseManualRollsBackAFinishedUpdate(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	update := "ROLLCALL_SETTLE=1s " + f.Renames.Replace(docs.Command(t, docs.ContainersPage, replaceLine))
	f.Sh(runShop + "my/shop:1")
	f.awaitEndpoints(1)
	loads := scenarios.Loads{localfleet.StartLoad(harness.ContextFor(t, 5*harness.Timeout), f.client.WithPost(), 50)}

	f.Sh(update)
	f.awaitImages("2", 0)
	f.Sh(f.Renames.Replace(docs.Command(t, docs.ContainersPage, rollbackLine)))
	f.awaitImages("1", 0)

	output := f.ShExit(0, update)
	f.awaitImages("2", 0)
	printed := regexp.MustCompile(`to go back, run: (.*)`).FindStringSubmatch(output)
	if printed == nil {
		t.Fatalf("the update prints no command to go back:\n%s", output)
	}
	f.Sh("docker tag my/shop:2 my/shop:1") // The command must not depend on the tag.
	f.Sh(printed[1])
	if release := f.client.Get(harness.Context(t)).Header.Get("X-Release"); release != "1" {
		t.Errorf("release %q answers after the rollback, want 1", release)
	}
	harness.AssertNoneLost(t, loads)
}

func TestReleaseManualsComposeFileIsServedUpdatedAndRolledBack(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	file := f.Renames.Replace(docs.CodeBlockWith(t, docs.ContainersPage+"#Start a container", "yaml", "services:"))
	f.WriteFile("compose.yaml", file)
	f.Sh("docker compose up -d")
	f.awaitEndpoints(1)
	loads := scenarios.Loads{localfleet.StartLoad(harness.ContextFor(t, 5*harness.Timeout), f.client.WithPost(), 50)}

	replace := docs.Command(t, docs.ContainersPage, "rollcall replace shop --compose")
	f.WriteFile("compose.yaml", strings.Replace(file, "my/shop:1", "my/shop:2", 1))
	f.Sh("ROLLCALL_SETTLE=1s " + replace)
	f.awaitImages("2", 0)
	f.WriteFile("compose.yaml", file)
	f.Sh(replace + " --settle 0s")
	f.awaitImages("1", 0)
	harness.AssertNoneLost(t, loads)
}
