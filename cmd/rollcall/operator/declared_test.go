package operator

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/config/textfile/textfiletest"
)

// writeFile writes a file for the command.
func (r *testAPI) writeFile(text string) string {
	r.Helper()
	path := filepath.Join(r.TempDir(), "fleet.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		r.Fatal(err)
	}
	return path
}

const fleetFile = `# what we override
services:
  web:
    near: off
    split: {tag: version, shares: {2: 100}}
    hosts:
      127.0.0.1:8081: {state: drain, reason: disk}
  other:
    near: zone
routes:
  web.test: web
`

func TestResponseWithoutAPlanSuggestsThatTheServerIsWrong(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"you": {"name": "ann"}}`)
	}))
	defer other.Close()
	path := newTestAPI(t).writeFile(fleetFile)
	for _, command := range []string{"diff", "apply"} {
		got := rollcall(t.Context(), command, "-f", path, "--server", other.URL)
		if got.code != cli.ExitFailed || !errors.Is(got.err, errNoPlan) {
			t.Errorf("%s exits with %d and the error %v, want %q", command, got.code, got.err, errNoPlan)
		}
	}
}

func TestApplyMakesTheOverridesThoseOfTheFile(t *testing.T) {
	r := newTestAPI(t)
	path := r.writeFile(fleetFile)
	for _, step := range []struct {
		args string
		code int
		want string
	}{
		{"diff", cli.ExitProblem, "5 to create, 0 as in the file"},
		{"apply --dry-run", 0, "5 to create, 0 as in the file"},
		{"import", 0, "nothing to change, 0 as in the file"}, // it warns of each
		{"apply --wait", 0, "5 created, 0 as in the file\nacknowledged by every Envoy"},
		{"apply", 0, "nothing to change, 5 as in the file"},
		{"diff", 0, "nothing to change, 5 as in the file"},
		{"diff --actor bob", 0, "nothing to change, 5 as in the file"},
		{"import --actor bob", 0, "5 taken over, 0 as in the file"},
		{"import", 0, "5 taken over, 0 as in the file"},
	} {
		got := rollcall(t.Context(), append(strings.Fields(step.args), "-f", path)...)
		if got.code != step.code || !strings.Contains(got.out, step.want) {
			t.Errorf("%s ends with %d (%v) and %s, want %d and %s", step.args, got.code, got.err, got.out, step.code, step.want)
		}
	}
	if n := len(r.overrides()); n != 5 {
		t.Errorf("%d overrides are in force", n)
	}
}

func TestApplyKeepsWhatOthersChanged(t *testing.T) {
	r := newTestAPI(t)
	path := r.writeFile(fleetFile)
	r.mustRun("apply", "-f", path)
	r.mustRun("force", "web", "127.0.0.1:8081", "--actor", "bob")
	for _, command := range []string{"diff", "apply", "apply --dry-run"} {
		got := rollcall(t.Context(), append(strings.Fields(command), "-f", path)...)
		if got.code != cli.ExitConflict || !strings.Contains(got.out, "conflict  web      127.0.0.1:8081  drain     force  bob  disk") || !strings.Contains(got.out, "1 conflict, 4 as in the file") {
			t.Errorf("%s ends with %d (%v) and %s", command, got.code, got.err, got.out)
		}
	}
	if out := r.mustRun("overrides"); !strings.Contains(out, "bob, not as applied by ann") {
		t.Error(out)
	}
	if out := r.mustRun("apply", "-f", path, "--force"); !strings.Contains(out, "1 changed, 4 as in the file") {
		t.Error(out)
	}
}

func TestViewersCompareAFileAndDoNotApplyIt(t *testing.T) {
	r := newTestAPI(t)
	address, dir := r.enableAuth()
	file := " -f " + r.writeFile(fleetFile) + " --server " + address + " --ca " + dir + "/ca.pem --token-file " + dir
	r.runSteps(
		step{"diff" + file + "/vera.token", cli.ExitProblem, ""},
		step{"apply" + file + "/vera.token", cli.ExitFailed, "want role operator"},
		step{"apply --dry-run" + file + "/vera.token", cli.ExitFailed, "want role operator"},
		step{"apply" + file + "/ann.token", 0, "5 created"},
		step{"diff --owner ann" + file + "/vera.token", 0, "nothing to change, 5 as in the file"},
	)
}

func TestApplyRevokesMoreThanHalfOnlyIfToldSo(t *testing.T) {
	r := newTestAPI(t)
	r.mustRun("apply", "-f", r.writeFile(fleetFile))
	for _, rest := range []string{"", "# nothing\n", "routes: {web.test: web}"} {
		got := rollcall(t.Context(), "apply", "-f", r.writeFile(rest))
		if got.code != cli.ExitUsage || !strings.Contains(got.err.Error(), "--yes") {
			t.Errorf("%q ends with %d (%v)", rest, got.code, got.err)
		}
	}
	if out := r.mustRun("apply", "-f", r.writeFile(strings.Replace(fleetFile, "    near: off\n", "", 1))); !strings.Contains(out, "1 revoked, 4 as in the file") {
		t.Error(out)
	}
	if out := r.mustRun("apply", "-f", r.writeFile(""), "--yes"); !strings.Contains(out, "4 revoked") || len(r.overrides()) != 0 {
		t.Error(out)
	}
}

func TestApplyNamesTheLinesOfMistakes(t *testing.T) {
	r := newTestAPI(t)
	for text, want := range map[string]string{
		"services:\n  web:\n    nera: zone\n  other:\n\n    near: here": `:6: near is "here": want one of zone, region, off`,
		"services:\n  web:\n    near: zone\n    near: off":              `:4: "near" is given twice`,
		"hosts:\n- selector: {zone: a}\n  state: drain\n- state: drain": ":4: nothing is selected",
		"services: &s\n  web: {hosts: *s}":                              ": ",
		"routes: [":                                                     ":1: a value or a closing bracket is missing",
		"a: 1\n---\nb: 2":                                               "fleet.yaml:3: a second document",
		"? [a]\n: b":                                                    ":1: a key must be a string",
		"services:\n  web:\n    pin:\n      hosts:\n      - 127.0.0.1:8083\n      - 127.0.0.1:8084\n      - 127.0.0.1:8083": ":7: hosts[2]: address 127.0.0.1:8083 is already hosts[0]",
		"- a": ":1: want services, routes or hosts, such as services: {web: {near: zone}}",
	} {
		got := rollcall(t.Context(), "apply", "-f", r.writeFile(text))
		if got.code != cli.ExitUsage || !strings.Contains(got.err.Error(), want) {
			t.Errorf("%q ends with %d and %v, want %s", text, got.code, got.err, want)
		}
	}
	for _, args := range [][]string{{"apply"}, {"diff", "-f", "/does/not/exist"}} {
		if got := rollcall(t.Context(), args...); got.code != cli.ExitUsage {
			t.Errorf("%q ends with %d and %v", args, got.code, got.err)
		}
	}
}

func TestAStateIsTheSameHoweverItsFileIsSaved(t *testing.T) {
	clean := "# für alle\nservices:\n  web:\n    near: off\n    reason: Störung\n    hosts:\n      127.0.0.1:8081: {load_balancing_weight: 5, state: drain}\n  legacy:\n    merge: {hosts: [10.0.0.9:80, 10.0.0.10:80]}\n"
	textfiletest.Check(t, clean, func(file string) (string, error) {
		state, err := readStateFile("-", strings.NewReader(file))
		if err != nil {
			return "", err
		}
		return string(state.json), nil
	})
}

func TestManyMistakesAreInTheOrderOfTheirLines(t *testing.T) {
	r := newTestAPI(t)
	for _, tt := range []struct{ mistakes, more int }{{1, 0}, {100, 0}, {999, 899}, {3000, 901}} {
		var text strings.Builder
		text.WriteString("routes:\n")
		for i := range tt.mistakes {
			text.WriteString(fmt.Sprintf("  %d.test: []\n", tt.mistakes-i))
		}
		got := rollcall(t.Context(), "diff", "-f", r.writeFile(text.String()+"services:\n  web: {near: zone}\n"))
		lines := strings.Split(got.err.Error(), "\n")
		if (tt.more > 0 && lines[len(lines)-1] != fmt.Sprintf("and %d more", tt.more)) || len(lines) != min(tt.mistakes, maxShownErrors)+min(tt.more, 1) {
			t.Errorf("of %d mistakes it has %d lines, and at last %q", tt.mistakes, len(lines), lines[len(lines)-1])
		}
		if tt.mistakes == 3000 && !strings.HasSuffix(lines[0], ":1: reading ended after 1000 mistakes") {
			t.Errorf("it begins with %q", lines[0])
		}
		for i, line := range lines[:min(len(lines), maxShownErrors)] {
			if want := fmt.Sprintf("fleet.yaml:%d: ", i+2); tt.mistakes < 3000 && !strings.Contains(line, want) {
				t.Fatalf("%q is in line %d, want %s", line, i, want)
			}
		}
	}
}

func TestStateFilesHaveTextsAsTheyAreWritten(t *testing.T) {
	state, err := readStateFile("-", strings.NewReader(`
services:
  007:
    near: off
    reason: 4711
    hosts:
      10.0.0.7:80: {load_balancing_weight: 5, tags: {version: 1.10, canary: true, load_balancing_weight: 2}}
    split: {tag: 1, shares: {2: 5, near: 5}, rest: 90}
routes: {a.test: 5, b.test: {services: {1.0: 95, no: 4, state: 1}}}
hosts:
- {selector: {zone: 1, tag.version: 2.0}, state: drain, until: }
`))
	want := `{"services":{"007":{"near":"off","reason":"4711","hosts":{"10.0.0.7:80":{"load_balancing_weight":5,"tags":{"version":"1.10","canary":true,"load_balancing_weight":2}}},"split":{"tag":"1","shares":{"2":5,"near":5},"rest":90}}},` +
		`"routes":{"a.test":"5","b.test":{"services":{"1.0":95,"no":4,"state":1}}},"hosts":[{"selector":{"zone":"1","tag.version":"2.0"},"state":"drain","until":null}]}`
	if err != nil || string(state.json) != want {
		t.Errorf("%s, %v, want\n%s", state.json, err, want)
	}
}

// What export writes is what apply reads.
func TestExportIsAFileForApply(t *testing.T) {
	r := newTestAPI(t)
	r.mustRun("apply", "-f", r.writeFile(fleetFile))
	r.mustRun("drain", "web", secondID[:8], "--yes")
	for _, args := range [][]string{{"export"}, {"export", "--owner", "ann"}, {"export", "-o", "json"}} {
		if out := r.mustRun("diff", "-f", r.writeFile(r.mustRun(args...))); !strings.Contains(out, "nothing to change, 5 as in the file") {
			t.Errorf("%q: %s", args, out)
		}
	}
	if out := r.mustRun("export", "--owner", "bob"); out != "{}\n" {
		t.Errorf("another owner has %s", out)
	}
}

func TestExportNamesWhatItLeavesOut(t *testing.T) {
	r := newTestAPI(t)
	r.mustRun("drain", "web", secondID[:8], "--yes")
	r.mustRun("force", "other", "127.0.0.1:8083")
	var out, said bytes.Buffer
	root := newRoot()
	root.SetOut(&out)
	root.SetErr(&said)
	root.SetArgs([]string{"export"})
	if err := root.ExecuteContext(t.Context()); err != nil || !strings.Contains(said.String(), "omitted, because a process gets a new id each time it starts: web "+secondID+"; ") || !strings.Contains(out.String(), "127.0.0.1:8083") || strings.Contains(out.String(), secondID) {
		t.Errorf("%v: it writes %s and says %s", err, &out, &said)
	}
}

func TestFileHasAnOwnerWithoutUSER(t *testing.T) {
	r := newTestAPI(t)
	me, err := user.Current()
	if err != nil {
		t.Skip("this user has no name:", err)
	}
	t.Setenv("USER", "")
	if got := rollcall(t.Context(), "apply", "-f", r.writeFile(fleetFile)); got.err != nil {
		t.Fatal(got.err)
	}
	if by := r.overrides()[0].Actor; by != me.Username {
		t.Errorf("the overrides are by %q, want %q", by, me.Username)
	}
}

func TestExportWarnsThatARampWouldStartAgain(t *testing.T) {
	r := newTestAPI(t)
	r.mustRun("split", "other", "version=2:0%", "rest:", "--yes")
	r.mustRun("split", "web", "version=2", "--ramp", "5%/1h,100%", "--yes", "--ahead")
	r.mustRun("ramp", "back", "web")
	var said bytes.Buffer
	root := newRoot()
	root.SetOut(new(bytes.Buffer))
	root.SetErr(&said)
	root.SetArgs([]string{"export"})
	err := root.ExecuteContext(t.Context())
	if err != nil || !strings.Contains(said.String(), "web: delete its ramp from the file") || strings.Contains(said.String(), "other") {
		t.Errorf("%v: it says %s", err, &said)
	}
}

func TestCapitalizedBooleansInAFileAreBooleansExceptInText(t *testing.T) {
	for service, want := range map[string]string{
		`{split: {overflow: FALSE, shares: {True: 5}}}`:    `{"split":{"overflow":false,"shares":{"True":5}}}`,
		`{merge: {hosts: [{probe: True}], reason: True}}`:  `{"merge":{"hosts":[{"probe":true}],"reason":"True"}}`,
		`{hosts: {a: {tags: {canary: TRUE, beta: TRUE}}}}`: `{"hosts":{"a":{"tags":{"canary":true,"beta":"TRUE"}}}}`,
		`{split: {overflow: "True"}}`:                      `{"split":{"overflow":"True"}}`,
	} {
		state, err := readStateFile("-", strings.NewReader("services: {shop: "+service+"}"))
		if err != nil {
			t.Fatal(err)
		}
		if got := string(state.json); got != `{"services":{"shop":`+want+`}}` {
			t.Errorf("%s: got %s, want the service %s", service, got, want)
		}
	}
}
