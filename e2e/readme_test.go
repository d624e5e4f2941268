package e2e

import (
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// readmeCommands maps each command in README.md to the test that runs it. A comment at the end is
// not part of the command; a line that ends with a backslash continues in the next one.
var readmeCommands = map[string]string{
	"git clone https://github.com/rollcall-fleet/rollcall": "TestReadmePageClonesTheRepository",
	"cd rollcall": "TestReadmePageClonesTheRepository",
	"make demo":   "TestDemoStaysUpUntilInterrupted",
	"make test":   "TestMain",
	"go install github.com/rollcall-fleet/rollcall/cmd/...@latest": "TestLongReadmePageInstallsWithGo",
	"make release":                      "TestLongReleaseIsReproducibleAndCanBeInstalled",
	"dpkg -i dist/rollcall_*_amd64.deb": "TestLongReleaseIsReproducibleAndCanBeInstalled",
	"rollcall eds":                      "TestFourTerminals",
	"rollcall upstream -p 8081":         "TestFourTerminals",
	"rollcall envoy run":                "TestFourTerminals",
	"rollcall upstream -p 8082 &":       "TestReadmePageStartsAndKillsAServer",
	"curl localhost:10000":              "TestReadmePageStartsAndKillsAServer",
	"kill -9 $!":                        "TestReadmePageStartsAndKillsAServer",

	`curl -X PATCH localhost:8080/edsservice/myservice/hosts/127.0.0.1:8081 -H 'content-type: application/json' -d '{"state":"drain","expires_in":"1h","reason":"disk errors"}'`: "TestReadmeOverruling",
	"curl -X DELETE localhost:8080/edsservice/myservice/hosts/127.0.0.1:8081":                                                                                                    "TestReadmeOverruling",
}

// fenced returns the text of a page's code blocks in a language.
func fenced(t *testing.T, page, language string) []string {
	t.Helper()
	readme := string(must2(os.ReadFile("../" + page))(t))
	var blocks []string
	for i, part := range strings.Split("\n"+readme, "\n```") {
		// Every second part is inside a block and begins with its language.
		if head, body, _ := strings.Cut(part, "\n"); i%2 == 1 && head == language {
			blocks = append(blocks, body)
		}
	}
	return blocks
}

// fencedWith returns the one code block of a page in a language that has this text.
func fencedWith(t *testing.T, page, language, text string) string {
	t.Helper()
	blocks := slices.DeleteFunc(fenced(t, page, language), func(b string) bool { return !strings.Contains(b, text) })
	if len(blocks) != 1 {
		t.Fatalf("%s has %d blocks of %s with %q, want 1", page, len(blocks), language, text)
	}
	return blocks[0]
}

// commandsOf returns the commands in a page's sh blocks, in order.
func commandsOf(t *testing.T, page string) []string {
	t.Helper()
	var commands []string
	for _, block := range fenced(t, page, "sh") {
		commands = append(commands, commandsIn(block)...)
	}
	return commands
}

// commandsIn returns the commands of one sh block, without comments and with continuation lines joined.
func commandsIn(block string) []string {
	var commands []string
	for line := range strings.Lines(strings.ReplaceAll(block, "\\\n", " ")) {
		line, _, _ = strings.Cut(line, " # ")
		if line = strings.Join(strings.Fields(line), " "); line != "" && line[0] != '#' {
			commands = append(commands, line)
		}
	}
	return commands
}

// readmeStarting returns the commands of README.md that begin with prefix.
func readmeStarting(t *testing.T, prefix string) []string {
	t.Helper()
	return commandsStarting(t, "README.md", prefix)
}

// commandsStarting returns the commands in a page's sh blocks that begin with prefix.
func commandsStarting(t *testing.T, page, prefix string) []string {
	t.Helper()
	lines := slices.DeleteFunc(commandsOf(t, page), func(line string) bool { return !strings.HasPrefix(line, prefix) })
	if len(lines) == 0 {
		t.Fatalf("%s has no command that begins with %q", page, prefix)
	}
	return lines
}

func TestReadmeCommandsAreCovered(t *testing.T) {
	t.Parallel()
	covered(t, "README.md", commandsOf(t, "README.md"), readmeCommands)
}

// covered fails t unless each command of a page has a test by which it is run.
func covered(t *testing.T, page string, lines []string, by map[string]string) {
	t.Helper()
	tests := must2(testNames())(t)
	for _, line := range lines {
		if by[line] == "" {
			t.Errorf("%s has a command that no test is named for:\n%s", page, line)
		}
	}
	for command, test := range by {
		if !slices.Contains(lines, command) {
			t.Errorf("a test is named for a command that %s has no more:\n%s", page, command)
		}
		if !tests[test] {
			t.Errorf("%s is not a test here", test)
		}
	}
}

// testNames returns the functions in this package's test files.
var testNames = sync.OnceValues(func() (map[string]bool, error) {
	names := make(map[string]bool)
	files, err := filepath.Glob("*_test.go")
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
		if err != nil {
			return nil, err
		}
		for _, decl := range parsed.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok {
				names[f.Name.Name] = true
			}
		}
	}
	return names, nil
})

// curl does what a curl command line does. It supports -X, -H and -d, and ignores -i.
func curl(t *testing.T, line string) (int, string) {
	t.Helper()
	method, url, header, body := http.MethodGet, "", http.Header{}, ""
	words := shellWords(line)
	for i := 1; i < len(words); i++ {
		switch words[i] {
		case "-X":
			i++
			method = words[i]
		case "-H":
			i++
			name, value, _ := strings.Cut(words[i], ":")
			header.Set(name, strings.TrimSpace(value))
		case "-d":
			i++
			body = words[i]
		case "-i":
		default:
			url = "http://" + words[i]
		}
	}
	req := must2(http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body)))(t)
	req.Header, req.Host = header, header.Get("Host")
	resp := must2(http.DefaultClient.Do(req))(t)
	defer resp.Body.Close()
	return resp.StatusCode, string(must2(io.ReadAll(resp.Body))(t))
}

// shellWords splits a line at blanks that are not between single quotes.
func shellWords(line string) []string {
	var words []string
	for i, part := range strings.Split(line, "'") {
		if i%2 == 1 {
			words = append(words, part)
		} else {
			words = append(words, strings.Fields(part)...)
		}
	}
	return words
}

func TestBootstrapOfGRPCProgramsIsThatOfTheirEnvironment(t *testing.T) {
	t.Parallel()
	const both = `rollcall grpc bootstrap --eds 127.0.0.1:18000 > xds.json; eval "$(rollcall grpc env)"; cmp xds.json "$GRPC_XDS_BOOTSTRAP"`
	if p := terminal(t, t.TempDir(), "sh -ec '"+both+"'"); p.Wait(within(t, patience)) != nil {
		t.Error(p.Log())
	}
}

func TestReadmeOverruling(t *testing.T) {
	wellKnown(t)
	home := t.TempDir()
	eds := terminal(t, home, "rollcall eds")
	api := localfleet.NewAPI(localfleet.WellKnown().HTTP)
	if err := eds.Await(within(t, patience), api.Ready); err != nil {
		t.Fatal(err)
	}
	want := map[string]int{"PATCH": http.StatusOK, "POST": http.StatusCreated, "PUT": http.StatusOK, "DELETE": http.StatusNoContent}
	for _, line := range readmeStarting(t, "curl -X") {
		method := strings.Fields(line)[2]
		if status, body := curl(t, line); status != want[method] {
			t.Errorf("%s\nstatus %d, want %d: %s", line, status, want[method], body)
		}
	}
}

// fromHere has git take this checkout for the repository on GitHub.
func fromHere(t *testing.T) []string {
	t.Helper()
	return []string{"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url." + must2(filepath.Abs(".."))(t) + ".insteadOf", "GIT_CONFIG_VALUE_0=https://github.com/rollcall-fleet/rollcall"}
}

func TestReadmePageClonesTheRepository(t *testing.T) {
	t.Parallel()
	script := strings.Join([]string{readmeStarting(t, "git clone")[0], readmeStarting(t, "cd ")[0], readmeStarting(t, "make demo")[0] + " --dry-run"}, "\n")
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), fromHere(t)...)
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "rollcall demo") {
		t.Errorf("%v\n%s", err, out)
	}
}

// The server that is started beside another one gets requests, and none after kill -9.
func TestReadmePageStartsAndKillsAServer(t *testing.T) {
	a, home := wellKnown(t), t.TempDir()
	terminal(t, home, "rollcall eds")
	terminal(t, home, "rollcall upstream -p 8081")
	proxy := terminal(t, home, "rollcall envoy run")
	client := localfleet.NewClient(a.Listener, false)
	if err := proxy.Await(within(t, patience), func(ctx context.Context) error { return client.Get(ctx).Failure() }); err != nil {
		t.Fatal(err)
	}
	const serves = `until [ "$(rollcall hosts myservice | grep -c ' up .* yes ')" = %d ]; do sleep 0.05; done`
	script := []string{
		readmeStarting(t, "rollcall upstream -p 8082")[0], fmt.Sprintf(serves, 2), readmeStarting(t, "curl localhost")[0] + " --fail",
		readmeStarting(t, "kill")[0], fmt.Sprintf(serves, 1),
	}
	must(t, 0, os.WriteFile(filepath.Join(home, "lines"), []byte(strings.Join(script, "\n")), 0o600))
	if p := terminal(t, home, "sh -e lines"); p.Wait(within(t, patience)) != nil {
		t.Error(p.Log())
	}
}
