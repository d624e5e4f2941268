package operator

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/eds/edstest"
)

func TestStatusEndsWithTheExitCodeOfWhatItFinds(t *testing.T) {
	refused := member(otherID, "payments", 8083)
	refused.Quarantine = "no service key"
	bad := edstest.Start(t, refused)
	got := rollcall(t.Context(), "status", "--server", bad.URL)
	if got.code != cli.ExitProblem || !strings.Contains(got.out, "problem: payments: 1 member rejected: no service key → rollcall members\n") {
		t.Errorf("with a refused member it ends with %d, %v:\n%s", got.code, got.err, got.out)
	}
	if exit, ok := errors.AsType[cli.ExitError](got.err); !ok || exit.Cause != nil {
		t.Errorf("the error repeats what the output says: %v", got.err)
	}
	if lines := strings.Count(got.out, "\n"); lines > 24 {
		t.Errorf("%d lines are more than a screen", lines)
	}
	r := newTestAPI(t)
	if got := r.mustRun("status"); !strings.Contains(got, "all is well") || !strings.Contains(got, "endpoints  3 of 3 in service") {
		t.Error(got)
	}
	if got := rollcall(r.Context(), "status", "--server", "127.0.0.1:1"); got.code != cli.ExitFailed {
		t.Errorf("without an EDS server it ends with %d, %v", got.code, got.err)
	}
	if got := rollcall(r.Context(), "status", "--at", otherID); got.code != cli.ExitNotFound {
		t.Errorf("at an unknown server it ends with %d, %v", got.code, got.err)
	}
}

func TestStatusOnATerminalIsBriefAndColouredUnlessToldOtherwise(t *testing.T) {
	refused := member(otherID, "payments", 8083)
	refused.Quarantine = "no service key"
	t.Setenv("ROLLCALL_SERVER", edstest.Start(t, refused).URL)
	for _, tt := range []struct{ noColor, command, want string }{
		{"", "status", "\x1b[31mproblem: payments"},
		{"1", "status", "no service key\r\n    → rollcall members\r\n\r\nendpoints "},
		{"1", "status --all", "\r\noverrides "},
	} {
		t.Setenv("NO_COLOR", tt.noColor)
		var out screen
		err := rollcallTo(t.Context(), newTerminal(t, &out), strings.Fields(tt.command)...)
		if exit, ok := errors.AsType[cli.ExitError](err); !ok || exit.Code != cli.ExitProblem {
			t.Errorf("%s ends with %v", tt.command, err)
		}
		out.await(t, tt.want)
	}
}

func TestWhyNamesTheRulesInOrder(t *testing.T) {
	r := newTestAPI(t)
	r.mustRun("drain", "web", "127.0.0.1:8081", "--reason", "disk errors")
	got := r.mustRun("why", "web", "1f0c0")
	for _, want := range []string{"web 127.0.0.1:8081 is out: drained by ann: disk errors", "state        healthy", "gossip       alive for 60m, at 127.0.0.1:7946", "1. evidence  it answers", "2. override  drain by ann: disk errors"} {
		if !strings.Contains(got, want) {
			t.Errorf("%s\nlacks %q", got, want)
		}
	}
	if got := rollcall(r.Context(), "why", "web", "10.0.0.1:1"); got.code != cli.ExitNotFound {
		t.Errorf("for an unknown endpoint it ends with %d, %v", got.code, got.err)
	}
}

// The commands in the troubleshooting page's table of symptoms work as printed.
func TestCommandsForSymptomsWork(t *testing.T) {
	page, err := os.ReadFile("../../../docs/troubleshooting.md")
	if err != nil {
		t.Fatal(err)
	}
	second := member(secondID, "myservice", 8082)
	second.Endpoint.Tags = map[string]string{"machine": "web-1"}
	t.Setenv("ROLLCALL_SERVER", edstest.Start(t, member(firstID, "myservice", 8081), second).URL)
	_, table, _ := strings.Cut(string(page), "\n## Symptoms\n")
	table, _, _ = strings.Cut(table, "\n### ")
	ran := 0
	for line := range strings.Lines(table) {
		cells := strings.Split(line, "|")
		if len(cells) < 4 || !strings.Contains(cells[2], "`rollcall ") {
			continue
		}
		ran++
		command := strings.Trim(cells[2], " `")
		if got := rollcall(t.Context(), strings.Fields(command)[1:]...); got.err != nil || got.out == "" {
			t.Errorf("%s ends with %d, %v and prints %q", command, got.code, got.err, got.out)
		}
	}
	if ran < 9 {
		t.Errorf("the table has %d commands", ran)
	}
}
