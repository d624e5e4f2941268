package show

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// incidents are the names of the verdicts in testdata/incidents.
var incidents = []string{
	"power-cut", "login-down", "bad-release", "empty-pin", "reboot", "outage-and-split", "lost-copy", "lost-server",
}

func readIncident(t *testing.T, name string) (v client.Verdict) {
	t.Helper()
	encoded, err := os.ReadFile("testdata/incidents/" + name + ".json")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(encoded, &v); err != nil {
		t.Fatal(err)
	}
	return v
}

func statusOn(t *testing.T, terminal Terminal, v client.Verdict, opts VerdictOptions) string {
	t.Helper()
	var b strings.Builder
	terminal.Writer = &b
	if err := Verdict(terminal, v, opts); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func assertFitsOneScreen(t *testing.T, status string) {
	t.Helper()
	lines := strings.Split(status, "\n") // The empty last line stands for the shell's prompt.
	if len(lines) > 24 || maxLineWidth(lines) > 80 {
		t.Errorf("the status has %d lines of up to %d columns:\n%s", len(lines), maxLineWidth(lines), status)
	}
}

func TestIncidentsFitOneScreen(t *testing.T) {
	for _, name := range incidents {
		t.Run(name, func(t *testing.T) {
			status := statusOn(t, Terminal{Width: 80}, readIncident(t, name), VerdictOptions{})
			golden.Check(t, "testdata/incidents/"+name+".golden", status)
			assertFitsOneScreen(t, status)
		})
	}
}

func TestCauseWithManyEffectsFitsOneScreen(t *testing.T) {
	v := readIncident(t, "power-cut")
	for i := range 20 {
		v.Problems = append(v.Problems, finding("site_down", "", fmt.Sprintf("site-%d.example.org", i), "machine web-1", "", ""))
	}
	status := statusOn(t, Terminal{Width: 80}, v, VerdictOptions{})
	assertFitsOneScreen(t, status)
	if want := fmt.Sprintf("… and %d more with --all", 20-strings.Count(status, "is wrong")); !strings.Contains(status, want) {
		t.Errorf("%s lacks %q", status, want)
	}
}

func TestPipeGetsEverythingAndSoDoesATerminalWithAll(t *testing.T) {
	v := readIncident(t, "power-cut")
	var piped strings.Builder
	if err := Verdict(&piped, v, VerdictOptions{}); err != nil {
		t.Fatal(err)
	}
	golden.Check(t, "testdata/incidents/power-cut-piped.golden", piped.String())
	words := func(text string) []string { return strings.Fields(strings.ReplaceAll(text, ";", "")) }
	all := statusOn(t, Terminal{Width: 80}, v, VerdictOptions{All: true})
	if !slices.Equal(words(all), words(piped.String())) || maxLineWidth(strings.Split(all, "\n")) > 80 {
		t.Errorf("with --all, the status is:\n%s", all)
	}
}

func TestTerminalGetsEverythingWhileThereIsNoProblem(t *testing.T) {
	v := readIncident(t, "power-cut")
	v.Problems = nil
	got := statusOn(t, Terminal{Width: 80}, v, VerdictOptions{})
	if want := statusOn(t, Terminal{Width: 80}, v, VerdictOptions{All: true}); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestCommandsStayWholeOnANarrowTerminal(t *testing.T) {
	quoted := regexp.MustCompile("`[^`]*`")
	for _, name := range incidents {
		v := readIncident(t, name)
		first := v.Problems[0]
		for width := 1; width <= 80; width++ {
			status := statusOn(t, Terminal{Width: width}, v, VerdictOptions{All: true})
			for _, command := range append(quoted.FindAllString(first.Text, -1), first.Command, first.Then, first.IfIntended) {
				if !strings.Contains(status, command) {
					t.Fatalf("%s\nlacks %q", status, command)
				}
			}
		}
	}
}

func TestClausesKeepCommandsAndParenthesesTogether(t *testing.T) {
	const text = "it failed (a; b); run `cd; ls`; or else try it with rollcall split web auto, then wait"
	want := []line{
		{text: "  it failed (a; b)"},
		{text: "    run `cd; ls`"},
		{text: "    or else try it with"},
		{text: "      rollcall split web auto, then wait"},
	}
	if got := (findingLayout{width: 40}).textLines(text, 2, ""); !slices.Equal(got, want) {
		t.Errorf("the lines are %q", got)
	}
}

func TestStatusHasNoControlCharactersFromTheServer(t *testing.T) {
	const text = "rollcall \x1b[2J"
	v := client.Verdict{Problems: []client.Seen{finding("empty", text, text, "", text, text)}}
	v.Version, v.Problems[0].IfIntended = text, text
	if status := statusOn(t, Terminal{Width: 80}, v, VerdictOptions{All: true}); strings.Contains(status, "\x1b") {
		t.Errorf("the status is %q", status)
	}
}

func TestManualShowsTheRealStatusOfAnIncident(t *testing.T) {
	page, err := os.ReadFile("../../../docs/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}
	status := statusOn(t, Terminal{Width: 80}, readIncident(t, "login-down"), VerdictOptions{})
	if !strings.Contains(string(page), status) {
		t.Errorf("the page lacks:\n%s", status)
	}
}
