package manual

import (
	"context"
	"fmt"
	"maps"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// asAlice is a command prefix that attributes changes to the operator who appears in the manual's output.
const asAlice = "env ROLLCALL_ACTOR=alice "

// pageStep is a command that a page prints, for tests that follow a page from top to bottom.
type pageStep struct {
	section string       // The nearest heading above the command.
	command string       // The command, spelled as Commands returns it.
	output  *docs.Output // Nil if the page shows no output for the command.
}

// headingOrCommands matches a heading, or an sh block with the text block that may directly follow it.
var headingOrCommands = regexp.MustCompile("(?m)^##+ (.+)$|" +
	"^```sh\n((?:(?:[^`\n].*)?\n)*)```(?:\n+```text\n((?:(?:[^`\n].*)?\n)*)```)?$")

// stepsOf returns the commands of a page in order. An output block belongs to the last command before it.
func stepsOf(t *testing.T, page string) []pageStep {
	t.Helper()
	var steps []pageStep
	var section string
	for _, match := range headingOrCommands.FindAllStringSubmatch(docs.Text(t, page), -1) {
		heading, commands, output := match[1], match[2], match[3]
		if heading != "" {
			section = heading
		}
		for _, command := range docs.CommandsIn(commands) {
			steps = append(steps, pageStep{section: section, command: command})
		}
		if output != "" {
			last := &steps[len(steps)-1]
			last.output = &docs.Output{Page: page, Command: last.command, Text: output}
		}
	}
	if len(steps) == 0 {
		t.Fatalf("%s has no commands", page)
	}
	if want := len(docs.Commands(t, page)); len(steps) != want {
		t.Fatalf("found %d of the %d commands in %s", len(steps), want, page)
	}
	return steps
}

// sectionCommands returns the commands under a heading of a page. It fails the test unless there are want of them, so that
// a command cannot be added without a test.
func sectionCommands(t *testing.T, page, section string, want int) []string {
	t.Helper()
	var commands []string
	for _, step := range stepsOf(t, page) {
		if step.section == section {
			commands = append(commands, step.command)
		}
	}
	if len(commands) != want {
		t.Fatalf("%s has the commands %q under %q, want %d", page, commands, section, want)
	}
	return commands
}

// withSections returns a copy of by that also assigns every command of the sections to a test that runs them all.
func withSections(t *testing.T, by map[string]string, test string, sections ...string) map[string]string {
	t.Helper()
	all := make(map[string]string)
	for _, command := range docs.Commands(t, sections...) {
		all[command] = test
	}
	maps.Copy(all, by)
	return all
}

// showsFailure reports whether the page shows the command failing: with an error message, or with a problem in the
// output of rollcall status.
func (s pageStep) showsFailure() bool {
	return s.output != nil && regexp.MustCompile(`(?m)^(rollcall|problem): `).MatchString(s.output.Text)
}

// awaitStep runs a command on a host until its exit code and its output agree with the page. It has to retry, because
// the fleet may not yet have noticed the event that the command is about.
func awaitStep(m *lan.Machines, host string, step pageStep) {
	m.T.Helper()
	ctx := harness.Context(m.T)
	var mismatch error
	err := localfleet.Eventually(ctx, func(context.Context) error {
		p := m.StartOn(host, asAlice+step.command)
		defer os.Remove(p.LogFile) // A failure reports the last attempt only.
		failure := p.Wait(ctx)
		switch {
		case ctx.Err() != nil && mismatch != nil:
			// The output of an attempt that was cut short would hide the real difference.
		case (failure != nil) != step.showsFailure():
			mismatch = fmt.Errorf("unexpected exit code %d:\n%s", p.ExitCode(), strings.TrimSpace(p.Log()))
		case step.output != nil:
			mismatch = step.output.Compare(p.Log())
		default:
			mismatch = nil
		}
		if mismatch == nil && !step.showsFailure() {
			docs.AssertNoWarning(m.T, step.command, p.Log())
		}
		return mismatch
	})
	if err != nil {
		m.T.Fatalf("%s: %v", step.command, err)
	}
}
