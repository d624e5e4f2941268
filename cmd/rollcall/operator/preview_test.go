package operator

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

func TestDryRunShowsWhatEachCommandWouldChange(t *testing.T) {
	r := newTestAPI(t)
	r.mustRun("weight", "web", "1f0c0", "30")
	before := r.overrides()
	const second = "127.0.0.1:8082  yes         no           25%        0%\n"
	r.runSteps(
		step{"drain web 1f0cf --dry-run", 0, "web: 1 of 2 endpoints would be served, now 2; 0 clients of this server would receive the change\nHOST            SERVED NOW  SERVED THEN  SHARE NOW  SHARE THEN\n" + second},
		step{"exclude web 127.0.0.1:8082 --dry-run", 0, second},
		step{"force web 10.0.0.9:80 --ahead --dry-run", 0, "web: 2 of 2"},
		step{"weight web 1f0cf 10000 --dry-run", 0, "127.0.0.1:8082  yes         yes          25%        100%\n"},
		step{"undo web 1f0c0 --dry-run", 0, "127.0.0.1:8081  yes         yes          75%        50%\n"},
		step{"undo " + before[0].ID + " --dry-run", 0, "127.0.0.1:8081  yes         yes          75%        50%\n"},
		step{"undo web --all --dry-run", 0, "127.0.0.1:8081  yes         yes          75%        50%\n"},
		step{"undrain web 1f0c0 --dry-run", 0, "web: 2 of 2"},
		step{"pin web 1f0c0 --dry-run", 0, "127.0.0.1:8081  yes         yes          75%        100%\n" + second},
		step{"merge web 10.0.0.9:80 --dry-run", 0, "10.0.0.9:80  no          yes          0%         2%\n"},
		step{"unpin web --dry-run", cli.ExitNotFound, "no override exists"},
	)
	var p client.Preview
	if err := json.Unmarshal([]byte(r.mustRun("drain", "web", "1f0cf", "--dry-run", "-o", "json")), &p); err != nil || p.Served.After != 1 {
		t.Errorf("as JSON it is %+v, %v", p, err)
	}
	if now := r.overrides(); len(now) != 1 || now[0].Weight != 30 {
		t.Errorf("in force is %+v", now)
	}
}

func TestLastEndpointIsTakenOutOnlyWithYesInAScript(t *testing.T) {
	r := newTestAPI(t)
	const refused = `no endpoint of service "web" would be served any more: pass --yes if that is intended`
	r.runSteps(
		step{"drain web 1f0c0", 0, "1 of 2 endpoints of the service are served\n"},
		step{"drain web 1f0cf", cli.ExitUsage, refused},
		step{"exclude web 1f0cf", cli.ExitUsage, refused},
		step{"drain web 1f0cf --yes", 0, "0 of 2 endpoints of the service are served\n"},
		step{"exclude web 1f0cf", 0, "0 of 2"}, // nothing is left to lose
	)
}

func TestRefusedChangeDoesNotWarnAsIfItHadHappened(t *testing.T) {
	const outage = "warning: web is left with no endpoint in service"
	r := newTestAPI(t)
	r.mustRun("drain", "web", "1f0c0")
	file := r.writeFile("services: {web: {hosts: {'127.0.0.1:8082': {state: drain}}}}")
	for _, line := range []string{"drain web 1f0cf", "exclude web 1f0cf", "drain --zone z1", "apply -f " + file} {
		var stderr bytes.Buffer
		root := newRoot()
		root.SetOut(io.Discard)
		root.SetErr(&stderr)
		root.SetArgs(strings.Fields(line))
		err := root.ExecuteContext(t.Context())
		if cli.ExitCode(err) != cli.ExitUsage || stderr.String() != "rollcall: this change has warnings, which --dry-run shows\n" {
			t.Errorf("%s: %v, after %q; want a refusal that only mentions the warnings", line, err, stderr.String())
		}
		if _, warnings := r.typeLine(line + " --dry-run"); !strings.Contains(warnings, outage) {
			t.Errorf("%s --dry-run warns of %q, want %q", line, warnings, outage)
		}
	}
	asked, _ := runAtTerminal(t, "n\n", "drain", "web", "1f0cf")
	if !strings.Contains(asked, "if you continue, the following will apply:\nrollcall: "+outage) {
		t.Errorf("a person is asked %q, want the warning as a consequence of continuing", asked)
	}
	if _, warnings := r.typeLine("drain web 1f0cf --yes"); strings.Count(warnings, outage) != 1 {
		t.Errorf("the confirmed drain warns of %q, want %q once", warnings, outage)
	}
}

// Another operator drains the other endpoint after the dry run.
func TestLastEndpointStaysWhereAnotherOperatorWasQuicker(t *testing.T) {
	r := newTestAPI(t)
	c, err := client.New(client.Options{Servers: []string{r.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	terms := client.Terms{}
	d := &overrideFlags{}
	_, made, err := previewAndWrite(t.Context(), d, os.Stdout, terms, func(terms client.Terms) (client.Answer[client.HostOverride], error) {
		if !terms.DryRun {
			r.mustRun("drain", "web", secondID)
		}
		return c.PatchHost(t.Context(), "web", firstID, client.Change{"state": client.Drain}, terms)
	})
	if made || err == nil || cli.ExitCode(err) != cli.ExitConflict || len(r.overrides()) != 1 {
		t.Errorf("made %t, %v: %+v", made, err, r.overrides())
	}
}

func TestLastStableEndpointStaysIfACanaryStartsAfterTheDryRun(t *testing.T) {
	r := newTestAPI(t)
	c, err := client.New(client.Options{Servers: []string{r.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.PatchHost(t.Context(), "web", secondID, client.Change{"tags": map[string]string{"version": "3"}}, client.Terms{}); err != nil {
		t.Fatal(err)
	}
	drain := func(terms client.Terms) (client.Answer[client.HostOverride], error) {
		if !terms.DryRun {
			r.mustRun("split", "web", "version=3:10%", "rest:")
		}
		return c.PatchHost(t.Context(), "web", firstID, client.Change{"state": client.Drain}, terms)
	}
	_, applied, err := previewAndWrite(t.Context(), &overrideFlags{}, os.Stdout, client.Terms{}, drain)
	if applied || cli.ExitCode(err) != cli.ExitConflict {
		t.Errorf("applied is %t, with the error %v; want a conflict", applied, err)
	}
	r.mustRun("drain", "web", firstID, "--yes")
}

func TestAllOverridesOfAServiceAreRemoved(t *testing.T) {
	r := newTestAPI(t)
	r.mustRun("drain", "web", "1f0c0")
	r.mustRun("weight", "web", "1f0cf", "3")
	r.mustRun("merge", "web", "10.0.0.9:80")
	r.mustRun("weight", "other", otherID, "3")
	r.runSteps(
		step{"undo web 1f0c0 --all", cli.ExitUsage, "omit the endpoint"},
		step{"undo wbe --all", cli.ExitNotFound, `known services are "web", "other"`},
		step{"undo web --all --reason done", 0, "web: 2 of 2 endpoints are served, previously 2;"},
		step{"undo web --all", cli.ExitNotFound, "no override exists"},
	)
	if list := r.overrides(); len(list) != 1 || list[0].Service != "other" {
		t.Errorf("in force is %+v", list)
	}
}

func TestHostsAreMergedAndAnswersWarn(t *testing.T) {
	r := newTestAPI(t)
	r.runSteps(
		step{"merge new 10.0.0.9:80 --probe --reason legacy", 0, "10.0.0.9:80"},
		step{"merge new 10.0.0.8:80", cli.ExitConflict, "a manual list already exists"},
		step{"unpin new --yes", 0, "list revoked"},
	)
	var out, errs bytes.Buffer
	root := newRoot()
	root.SetOut(&out)
	root.SetErr(&errs)
	root.SetArgs([]string{"pin", "web", "1f0c0", "10.0.0.9:80"})
	if err := root.ExecuteContext(t.Context()); err != nil || !strings.Contains(errs.String(), "rollcall: warning: 10.0.0.9:80 is not an endpoint that registered itself") {
		t.Errorf("%v, it warns of %q", err, errs.String())
	}
}

func TestPersonAtATerminalIsAsked(t *testing.T) {
	for answer, made := range map[string]bool{"y\n": true, "yes\n": true, "n\n": false, "\n": false} {
		r := newTestAPI(t)
		r.mustRun("drain", "web", "1f0c0")
		asked, err := runAtTerminal(t, answer, "drain", "web", "1f0cf")
		if (err == nil) != made || len(r.overrides()) == 2 != made || !strings.Contains(asked, `no endpoint of service "web" would be served any more. Continue? [y/N] `) {
			t.Errorf("after %q: %v, asked %q, in force %+v", answer, err, asked, r.overrides())
		}
	}
}

// The operator who drained the endpoint may be about to remove its disk.
func TestWhoReplacesAnothersOverrideIsToldOfIt(t *testing.T) {
	const byBob = " --yes --actor bob --reason disk"
	for _, tt := range []struct{ bobs, does, command, set string }{
		{"drain web 127.0.0.1:8081", "replace", "force web " + firstID, "drain by bob, until revoked: disk"},
		{"drain web 127.0.0.1:8081", "replace", "weight web 127.0.0.1:8081 5", "drain by bob, until revoked: disk"},
		{"drain web 127.0.0.1:8081", "revoke", "undrain web 127.0.0.1:8081", "drain by bob, until revoked: disk"},
		{"drain --member-host 127.0.0.1", "replace", "drain --member-host 127.0.0.1 --for 1h --yes", "drain by bob, until revoked: disk"},
		{"drain --member-host 127.0.0.1", "revoke", "undrain --member-host 127.0.0.1", "drain by bob, until revoked: disk"},
		{"route set shop web", "replace", "route set shop other --reason new", "to web by bob, until revoked: disk"},
		{"route set shop web", "revoke", "route rm shop", "to web by bob, until revoked: disk"},
	} {
		r := newTestAPI(t)
		r.mustRun(strings.Fields(tt.bobs + byBob)...)
		var errs, out bytes.Buffer
		root := newRoot()
		root.SetErr(&errs)
		root.SetOut(&out)
		root.SetArgs(strings.Fields(tt.command))
		if err := root.ExecuteContext(t.Context()); err != nil || !strings.Contains(errs.String(), "this "+tt.does+"s what another operator has set: "+tt.set) || !strings.HasSuffix(out.String(), "\n"+tt.does+"d: "+tt.set+"\n") {
			t.Errorf("%s: %v, before it %q, after it %q", tt.command, err, errs.String(), out.String())
		}
		if n := strings.Count(errs.String(), "what another operator has set"); n != 1 {
			t.Errorf("%s warns %d times: %q", tt.command, n, errs.String())
		}
	}
}

// runAtTerminal runs a command at a terminal where a person types answer. It returns what was written on standard error.
func runAtTerminal(t *testing.T, answer string, args ...string) (asked string, err error) {
	t.Helper()
	keyboard, tty := terminalPair(t)
	var errs bytes.Buffer
	root := newRoot()
	root.SetIn(tty)
	root.SetOut(&bytes.Buffer{})
	root.SetErr(&errs)
	root.SetArgs(args)
	if _, err := keyboard.WriteString(answer); err != nil {
		t.Fatal(err)
	}
	err = root.ExecuteContext(t.Context())
	return errs.String(), err
}

// terminalPair returns the two ends of a pseudo-terminal.
func terminalPair(t *testing.T) (keyboard, tty *os.File) {
	t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = keyboard.Close() })
	n, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	tty, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tty.Close() })
	return keyboard, tty
}

func TestOnlyAChangeThatWasNotMadeIsDescribedAsAProposal(t *testing.T) {
	r := newTestAPI(t)
	for _, line := range []string{
		"drain --zone z1", "split web version=2:5% rest:",
		"apply -f " + r.writeFile("services: {other: {hosts: {'127.0.0.1:8083': {state: drain}}}}"),
	} {
		for flag, want := range map[string]bool{"--dry-run": true, "": true, "--yes": false} {
			newTestAPI(t)
			out := rollcall(t.Context(), strings.Fields(line+" "+flag)...).out
			if isProposal := strings.Contains(out, "would") || strings.Contains(out, "THEN"); isProposal != want || out == "" {
				t.Errorf("%s %s printed:\n%s", line, flag, out)
			}
		}
	}
}
