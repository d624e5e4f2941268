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
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// readmeCommands maps each command in README.md, as commandsOf returns it, to the test that runs it.
var readmeCommands = map[string]string{
	"make demo":                   "TestDemoStaysUpUntilInterrupted",
	"make test":                   "TestMain",
	"go install ./cmd/...":        "TestLongReadmePageInstallsWithGo",
	"make release":                "TestLongReleaseIsReproducibleAndCanBeInstalled",
	"rollcall eds":                "TestReadmeQuickStart",
	"rollcall upstream -p 8081":   "TestReadmeQuickStart",
	"rollcall envoy run":          "TestReadmeQuickStart",
	"curl localhost:10000":        "TestReadmeQuickStart",
	"rollcall upstream -p 8082 &": "TestReadmeQuickStart",
	"rollcall hosts myservice":    "TestReadmeQuickStart",
	"kill -9 $!":                  "TestReadmeQuickStart",

	"curl -X PATCH localhost:8080/edsservice/myservice/hosts/127.0.0.1:8081 -H 'content-type: application/json' " +
		`-d '{"state":"drain","expires_in":"1h","reason":"disk errors"}'`: "TestReadmeQuickStart",
	"curl -X DELETE localhost:8080/edsservice/myservice/hosts/127.0.0.1:8081": "TestReadmeQuickStart",

	"apt install ./rollcall_*_amd64.deb ./rollcall-envoy_*_amd64.deb": "TestLongFromAnEmptyMachineToProduction",
	"rollcall init --domain example.org":                              "TestLongFromAnEmptyMachineToProduction",
	"docker run -d --restart unless-stopped -p 127.0.0.1::8080 -l rollcall.service=shop " +
		"-l rollcall.route=shop.example.org -l rollcall.health=/healthz my/shop": "TestLongFromAnEmptyMachineToProduction",
}

// codeBlocks returns the text of a page's code blocks in a language.
func codeBlocks(t *testing.T, page, language string) []string {
	t.Helper()
	readme := string(mustFunc(os.ReadFile("../" + page))(t))
	var blocks []string
	for i, part := range strings.Split("\n"+readme, "\n```") {
		// Every second part is inside a block and begins with its language.
		if head, body, _ := strings.Cut(part, "\n"); i%2 == 1 && head == language {
			blocks = append(blocks, body)
		}
	}
	return blocks
}

// codeBlockWith returns the only code block of a page that is in this language and contains this text.
func codeBlockWith(t *testing.T, page, language, text string) string {
	t.Helper()
	blocks := slices.DeleteFunc(codeBlocks(t, page, language), func(b string) bool { return !strings.Contains(b, text) })
	if len(blocks) != 1 {
		t.Fatalf("%s has %d blocks of %s with %q, want 1", page, len(blocks), language, text)
	}
	return blocks[0]
}

// commandsOf returns the commands in the sh blocks of these pages, in order.
func commandsOf(t *testing.T, pages ...string) []string {
	t.Helper()
	var commands []string
	for _, page := range pages {
		for _, block := range codeBlocks(t, page, "sh") {
			commands = append(commands, commandsIn(block)...)
		}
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
	assertCommandsCovered(t, "README.md", commandsOf(t, "README.md"), readmeCommands)
}

// assertCommandsCovered fails the test unless the map assigns an existing test to each command of a page, and lists no other command.
func assertCommandsCovered(t *testing.T, page string, lines []string, by map[string]string) {
	t.Helper()
	tests := mustFunc(testNames())(t)
	for _, line := range lines {
		if by[line] == "" {
			t.Errorf("%s has a command that is not assigned to a test:\n%s", page, line)
		}
	}
	for command, test := range by {
		if !slices.Contains(lines, command) {
			t.Errorf("a test is assigned to a command that is no longer in %s:\n%s", page, command)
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
	req := mustFunc(http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body)))(t)
	req.Header, req.Host = header, header.Get("Host")
	resp := mustFunc(http.DefaultClient.Do(req))(t)
	defer resp.Body.Close()
	return resp.StatusCode, string(mustFunc(io.ReadAll(resp.Body))(t))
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
	if p := terminal(t, t.TempDir(), "sh -ec '"+both+"'"); p.Wait(testContext(t, waitTimeout)) != nil {
		t.Error(p.Log())
	}
}

func TestReadmeMakeDemoRunsTheDemo(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", readmeStarting(t, "make demo")[0]+" --dry-run")
	cmd.Dir = ".."
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "rollcall demo") {
		t.Errorf("%v\n%s", err, out)
	}
}

// awaitResponse repeats the curl command of a page until the response has this status and the body that the page shows.
func awaitResponse(t *testing.T, status int, want printedOutput) {
	t.Helper()
	must(t, 0, localfleet.Eventually(testContext(t, waitTimeout), func(context.Context) error {
		got, body := curl(t, want.command)
		if got != status {
			return fmt.Errorf("%s\nstatus %d, want %d: %s", want.command, got, status, body)
		}
		return want.compare(body)
	}))
}

// killGroup kills a process that is still running, along with the children that it started.
func killGroup(p *localfleet.Process) {
	select {
	case <-p.Done():
	default:
		_ = syscall.Kill(-p.PID(), syscall.SIGKILL)
		<-p.Done()
	}
}

func TestReadmeQuickStart(t *testing.T) {
	const page, request = "README.md", "curl localhost:10000"
	a, home := acquireDefaultPorts(t), t.TempDir()
	terminal(t, home, readmeStarting(t, "rollcall eds")[0])
	terminal(t, home, readmeStarting(t, "rollcall upstream -p 8081")[0])
	proxy := terminal(t, home, readmeStarting(t, "rollcall envoy run")[0])
	client := localfleet.NewClient(a.Listener, false)
	must(t, 0, proxy.Await(testContext(t, waitTimeout), func(ctx context.Context) error { return client.Get(ctx).Failure() }))
	answered := printed(t, page, request, "-") // The sample application's id has hyphens.
	awaitResponse(t, http.StatusOK, answered)

	// Both commands must run in one shell, because the second one refers to the first by $!.
	script := strings.Join([]string{
		readmeStarting(t, "rollcall upstream -p 8082")[0],
		"until [ -e proceed ]; do sleep 0.05; done",
		readmeStarting(t, "kill")[0],
	}, "\n")
	must(t, 0, os.WriteFile(filepath.Join(home, "lines"), []byte(script), 0o600))
	shell := terminal(t, home, "sh -e lines")
	t.Cleanup(func() { killGroup(shell) })
	const hosts, loadColumns = "rollcall hosts myservice", `[\d.]+ (-|0%) \d+`
	printed(t, page, hosts, "8082  up").ignoring(loadColumns).await(t, home)
	must(t, 0, os.WriteFile(filepath.Join(home, "proceed"), nil, 0o600))
	must(t, 0, shell.Wait(testContext(t, waitTimeout)))
	printed(t, page, hosts, "8082  down").ignoring(loadColumns).await(t, home)

	if status, body := curl(t, readmeStarting(t, "curl -X PATCH")[0]); status != http.StatusOK {
		t.Fatalf("the drain got status %d: %s", status, body)
	}
	awaitResponse(t, http.StatusServiceUnavailable, printed(t, page, request, "no healthy upstream"))
	if status, body := curl(t, readmeStarting(t, "curl -X DELETE")[0]); status != http.StatusNoContent {
		t.Fatalf("revoking the drain got status %d: %s", status, body)
	}
	awaitResponse(t, http.StatusOK, answered)
}
