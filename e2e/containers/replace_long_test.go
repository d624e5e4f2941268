package containers

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const replacedComposeFile = `name: web
services:
  shop:
    image: my/shop:${TAG}
    pull_policy: never
    restart: always
    ports: ["${PORTS:-8080}"]
    labels: {rollcall.service: ""}
`

// The application exits at once on SIGTERM, requests take 2 seconds, and Envoy retries none of them.
func TestLongReplaceLosesNoRequest(t *testing.T) {
	harness.Parallel(t)
	// Each command takes the image's tag, the published port and further flags from variables.
	const (
		withRun = "rollcall replace shop --settle 1s $FLAGS -- docker run -d --restart always -p ${PORTS:-8080} " +
			"--label rollcall.service=shop my/shop:$TAG"
		withCompose = "rollcall replace shop --settle 1s $FLAGS --compose"
	)
	for _, tt := range []struct{ name, engine, replace, addSecond string }{
		{"docker run", "docker", withRun, runShop + "my/shop:2"},
		{"docker compose", "docker", withCompose, "TAG=2 docker compose up --detach --scale shop=2"},
		{"podman run", "podman", withRun, runShop + "my/shop:2"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			harness.Parallel(t)
			f := newContainerFleet(t, tt.engine)
			must.NoError(t, os.WriteFile(filepath.Join(f.Home, "compose.yaml"), []byte(replacedComposeFile), 0o600))
			start := func(variables string) *localfleet.Process {
				return f.Start("env " + variables + " sh -c 'exec " + tt.replace + "'")
			}
			replace := func(code int, variables string) string {
				t.Helper()
				output := harness.AwaitExit(t, start(variables), code)
				t.Logf("with %s:\n%s", variables, output)
				return output
			}
			interruptAt := func(line, variables string) string {
				t.Helper()
				p := start(variables)
				harness.AwaitLog(t, p, line)
				harness.AssertContains(t, replace(4, variables), "another rollcall replace is running")
				must.NoError(t, syscall.Kill(harness.ChildOf(t, p.PID()), syscall.SIGINT))
				output := harness.AwaitExit(t, p, 1)
				t.Logf("interrupted at %q:\n%s", line, output)
				return output
			}

			harness.AssertContains(t, replace(0, "TAG=1"), "so one will be started", "is in service on 1 client")
			f.awaitImages("1", 0)
			ctx := harness.ContextFor(t, 15*harness.Timeout)
			loads := scenarios.Loads{
				localfleet.StartLoad(ctx, f.client.WithPost().WithPath("/2s"), 100),
				localfleet.StartLoad(ctx, f.client.WithPost(), 20),
			}
			replace(0, "TAG=2") // A single replica.
			f.awaitImages("2", 0)
			f.awaitDeploysAndReboots(1, 0)
			f.Sh(tt.addSecond)
			f.awaitEndpoints(2)

			harness.AssertContains(t, replace(2, "TAG=3 PORTS=9000:8080"), "nothing was changed", "fixed port")
			harness.AssertContains(t, replace(1, "TAG=exit"), "has exited", "DATABASE_URL is not set", "not replaced, and still running")
			f.awaitImages("2 2", 0)
			harness.AssertContains(t, replace(1, "TAG=hang FLAGS=--start-timeout=3s"), "is not in service after 3s", "waiting for the database")
			f.awaitImages("2 2", 0)

			// The new container already has requests in flight when its step is undone.
			harness.AssertContains(t, interruptAt("watching it for", "TAG=3 FLAGS=--settle=1h"), "undoing this step: interrupted")
			f.awaitImages("2 2", 0)

			// The signal may arrive at any time until the second step has settled, because that step is then undone.
			p := start("TAG=3 FLAGS=--settle=10s")
			harness.AwaitLog(t, p, "[1/2] draining")
			must.NoError(t, syscall.Kill(harness.ChildOf(t, p.PID()), syscall.SIGINT))
			output := harness.AwaitExit(t, p, 1)
			t.Logf("interrupted halfway:\n%s", output)
			harness.AssertContains(t, output, "[1/2] stopped", "already replaced")
			f.awaitImages("2 3", 1)
			rollback := regexp.MustCompile(`to bring the old containers back, run: (.*)`).FindStringSubmatch(output)
			if rollback == nil {
				t.Fatal("the output has no command that brings the old containers back")
			}
			f.Sh(rollback[1])
			f.awaitImages("2 2", 0)

			if output := replace(0, "TAG=3"); strings.Count(output, "\nremoved ") != 2 {
				t.Error("the output does not report the removal of two containers")
			}
			f.awaitImages("3 3", 0)
			harness.AssertNoneLost(t, loads)
		})
	}
}

// The image passes its TCP health check, and answers every request with the status 500.
func TestLongReplaceIsUndoneIfRequestsToTheNewContainerFail(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	f.Sh(runShop + "--label rollcall.tag.team=web my/shop:1")
	f.awaitEndpoints(1)
	load := localfleet.StartLoad(harness.ContextFor(t, 15*harness.Timeout), f.client.WithPost(), 20)
	defer load.Stop()

	output := f.ShExit(1, "rollcall replace shop --settle 1h -- "+runShop+"my/shop:fail")
	t.Log(output)
	harness.AssertContains(t, output, "lacks labels", "rollcall.tag.team", "undoing this step", "requests failed (other endpoints: 0 of",
		"--ignore-failing-requests", "not replaced, and still running")
	f.awaitImages("1", 0)

	// The rule is the same under a hashing policy, where the EDS server gives no penalty.
	f.Script(fleetServer, "rollcall lb-policy shop ring_hash")
	output = f.ShExit(1, "rollcall replace shop --settle 1h -- "+runShop+"my/shop:fail")
	harness.AssertContains(t, output, "undoing this step", "passes its health check, but", "not replaced, and still running")
	f.awaitImages("1", 0)
	f.Script(fleetServer, "rollcall lb-policy shop auto")

	// An old container whose requests fail does not prevent the deployment of a fix.
	f.Sh("rollcall replace shop --settle 0s --ignore-failing-requests -- " + runShop + "my/shop:fail")
	f.awaitOutput("status", "fail even though its health check passes")
	t.Log(f.ShExit(0, "rollcall replace shop --settle 1s -- "+runShop+"my/shop:2"))
	f.awaitImages("2", 0)
}

// Some requests succeed, so only a comparison with the old container shows that the release is broken.
func TestLongReplaceIsUndoneIfMostRequestsFailBehindAStaticEnvoy(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	f.Sh(`tar -c release | docker import -c "ENTRYPOINT [\"/release\", \"flaky\"]" -c "EXPOSE 8080" - my/shop:flaky`)
	f.Sh(runShop + "my/shop:1")
	f.awaitEndpoints(1)
	load := localfleet.StartLoad(harness.ContextFor(t, 3*harness.Timeout), f.client, 20)
	defer load.Stop()

	output := f.ShExit(1, "rollcall replace shop -- "+runShop+"my/shop:flaky")
	harness.AssertContains(t, output, "undoing this step", "requests failed (other endpoints: 0 of", "not replaced, and still running")
	f.awaitImages("1", 0)
}

// The test's ssh function runs the command locally, so both addresses stand for the same machine. The second run has
// a settling time of its own.
func TestReleaseManualUpdatesMachinesInTurn(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	f.Sh(runShop + "my/shop:1")
	f.awaitEndpoints(1)
	loads := scenarios.Loads{localfleet.StartLoad(harness.ContextFor(t, 3*harness.Timeout), f.client.WithPost(), 50)}
	loop := strings.ReplaceAll(docs.CodeBlockWith(t, docs.ContainersPage, "sh", "ssh "), "10.0.0.8", fleetMachine)
	script := `ssh() { shift 2; "$@" && export ROLLCALL_SETTLE=1s; }` + "\n" + f.Renames.Replace(loop)
	must.NoError(t, os.WriteFile(filepath.Join(f.Home, "update.sh"), []byte(script), 0o600))
	output := f.ShExit(0, "sh update.sh")
	f.awaitImages("2", 0)
	harness.AssertNoneLost(t, loads)

	// Docker invents the names. The lines about waiting depend on the machine's speed, and so does whether the settling
	// time starts again, which repeats its line. The short watch may end before the first load report.
	normalise := func(text string) string {
		text = regexp.MustCompile(`\w+: 0 of \d+ requests? failed \(other endpoints: 0 of \d+\)|no Envoy has reported .*`).
			ReplaceAllString(text, "COUNTS")
		text = regexp.MustCompile(`(?m)^.*\] waiting.*\n`).ReplaceAllString(strings.TrimSpace(text)+"\n", "")
		text = regexp.MustCompile(`(?m)^to go back, run: rollcall replace shop .*\n`).ReplaceAllString(text, "")
		text = strings.Join(slices.Compact(strings.Split(text, "\n")), "\n")
		return regexp.MustCompile(`[a-z]+_[a-z]+\d?`).ReplaceAllString(text, "NAME")
	}
	first := normalise(docs.Printed(t, docs.ContainersPage, replaceLine).Text)
	if want := first + strings.Replace(first, "for 20s", "for 1s", 1); normalise(output) != want {
		t.Errorf("the loop prints:\n%s\nwant:\n%s", output, want)
	}
}

// The last drain is completed in spite of the interruption, but a loop over machines must not take that for success.
func TestReleaseReplaceFailsIfItIsInterruptedDuringTheLastDrain(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	f.Sh(runShop + "my/shop:1")
	f.awaitEndpoints(1)
	ctx, endRequest := context.WithCancel(t.Context())
	var request sync.WaitGroup
	defer request.Wait()
	defer endRequest()
	request.Go(func() { f.client.WithPost().WithPath("/1h").Get(ctx) })
	harness.Eventually(t, func(ctx context.Context) error {
		if active, err := f.admin.ActiveRequests(ctx, localfleet.Backend); active == 0 {
			return errors.Join(err, errors.New("no request is in flight"))
		}
		return nil
	})
	p := f.Start("rollcall replace shop --settle 0s --drain-timeout 1m -- " + runShop + "my/shop:2")
	harness.AwaitLog(t, p, "[1/1] draining")
	must.NoError(t, syscall.Kill(harness.ChildOf(t, p.PID()), syscall.SIGINT))
	endRequest()
	harness.AssertContains(t, harness.AwaitExit(t, p, 1), "interrupted, but all containers")
	f.awaitImages("2", 0)
}
