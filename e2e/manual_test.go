package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const (
	consolePage    = "docs/console.md"
	declaredPage   = "docs/declared.md"
	operationsPage = "docs/operations.md"
	notifyPage     = "docs/notify.md"
)

// manualCommands maps the commands on pages to the tests that run them. TestOperatorsPages runs all of other pages.
var manualCommands = map[string]map[string]string{
	consolePage: {
		"rollcall invite --role operator": "TestConsoleOpensFromAnotherMachine",
		"rollcall console":                "TestConsoleOpensFromAnotherMachine",
	},
	ownKeysReference: {
		"(umask 077; rollcall keygen gossip > gossip.key)":         "TestMachinesWithKeysOfTheirOwn",
		"rollcall certs init --dir certs --host 10.0.0.5,10.0.0.6": "TestMachinesWithKeysOfTheirOwn",
		"rollcall eds --gossip 10.0.0.5:7946 --gossip-key-file gossip.key --xds 10.0.0.5:18000 --xds-cert certs/eds.pem --xds-key certs/eds-key.pem --xds-client-ca certs/ca.pem":                 "TestMachinesWithKeysOfTheirOwn",
		"rollcall eds --gossip 10.0.0.6:7946 --join 10.0.0.5 --gossip-key-file gossip.key --xds 10.0.0.6:18000 --xds-cert certs/eds.pem --xds-key certs/eds-key.pem --xds-client-ca certs/ca.pem": "TestMachinesWithKeysOfTheirOwn",
		"rollcall upstream -p 8081 --address 10.0.0.7 --join 10.0.0.5,10.0.0.6 --gossip-key-file gossip.key":                                                                                      "TestMachinesWithKeysOfTheirOwn",
		"rollcall envoy run --eds 10.0.0.5:18000,10.0.0.6:18000 --tls-ca certs/ca.pem --tls-cert certs/envoy.pem --tls-key certs/envoy-key.pem":                                                   "TestMachinesWithKeysOfTheirOwn",

		"rollcall agent --join 10.0.0.5 --gossip-key-file gossip.key": "TestContainersRegisterByTheirLabels",

		"rollcall keygen token --role operator --name alice > alice.token 2>> tokens":                       "TestTokensOpenTheConsoleAndServeAPipeline",
		"rollcall eds --http 10.0.0.5:8080 --http-cert eds.pem --http-key eds-key.pem --http-tokens tokens": "TestTokensOpenTheConsoleAndServeAPipeline",
	},
	notifyPage: {
		"install -m 600 /dev/null slack-url":                                 "TestNotifyPage",
		"echo 'https://hooks.slack.com/services/T000/B000/XXXX' > slack-url": "TestNotifyPage",
		"echo 'webhook_file: slack-url' > notify.yaml":                       "TestNotifyPage",
		"rollcall eds --notify notify.yaml --check":                          "TestNotifyPage",
		"rollcall eds --notify notify.yaml":                                  "TestNotifyPage",
	},
}

// typedOf returns the commands in a page's console blocks.
func typedOf(t *testing.T, page string) (lines []string) {
	t.Helper()
	for _, block := range codeBlocks(t, page, "console") {
		for line := range strings.Lines(block) {
			if command, ok := strings.CutPrefix(line, "$ "); ok {
				command, _, _ = strings.Cut(command, " # ")
				lines = append(lines, strings.TrimSpace(command))
			}
		}
	}
	return lines
}

func TestManualCommandsAreCovered(t *testing.T) {
	t.Parallel()
	for page, by := range manualCommands {
		assertCommandsCovered(t, page, append(commandsOf(t, page), typedOf(t, page)...), by)
	}
}

// The commands on the pages for operators do what the pages say, in order.
func TestOperatorsPages(t *testing.T) {
	acquireDefaultPorts(t)
	home := t.TempDir()
	hosts := map[string]int{"myservice": 2, "payments": 2, "shop": 1, "shop-next": 1}
	for _, flags := range []string{
		"-p 8081", "-p 8082", "-p 0 --service shop", "-p 0 --service shop-next",
		"-p 0 --service payments --az eu-1b", "-p 0 --service payments --az eu-1a --tag machine=web-1",
	} {
		terminal(t, home, "rollcall upstream "+flags)
	}
	eds := terminal(t, home, "rollcall eds")
	err := eds.Await(testContext(t, waitTimeout), func(ctx context.Context) error {
		for name, want := range hosts {
			if s, err := localfleet.NewAPI(localfleet.DefaultAddresses().HTTP).Service(ctx, name); err != nil || len(s.Hosts) != want {
				return fmt.Errorf("want %d hosts of %s, got %+v, %w", want, name, s.Hosts, err)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	proxy := terminal(t, home, "rollcall envoy run --dynamic")
	// The status counts an Envoy as soon as it connects, but the pages also show it as a client of single services.
	must(t, 0, proxy.Await(testContext(t, waitTimeout), localfleet.NewAdmin(localfleet.DefaultAddresses().Admin).Ready))
	printed(t, monitoringPage, "rollcall status").await(t, home)
	declareFile(t, home)
	for _, page := range []string{operationsPage, "docs/releases.md", "docs/api.md", declaredPage} {
		steps := stepsOf(t, page)
		if len(steps) < 5 {
			t.Errorf("%s has %d commands", page, len(steps))
		}
		for _, step := range steps {
			runStep(t, home, step)
		}
	}
}

// runStep runs a command of a page, and fails t unless its exit code or HTTP status and its output are as documented.
func runStep(t *testing.T, home string, step pageStep) {
	t.Helper()
	var output string
	switch line := step.command; {
	case strings.HasPrefix(line, "rollcall upstream"): // It runs until the test ends.
		terminal(t, home, line)
		return
	case strings.HasPrefix(line, "curl -N"): // It runs until it is interrupted.
		req := mustFunc(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+strings.Fields(line)[2], nil))(t)
		resp := mustFunc(http.DefaultClient.Do(req))(t)
		defer resp.Body.Close()
		if kind := resp.Header.Get("Content-Type"); !strings.HasPrefix(kind, "text/event-stream") {
			t.Errorf("%s\nstatus %d, type %q", line, resp.StatusCode, kind)
		}
	case strings.HasPrefix(line, "curl "):
		want := http.StatusOK
		if strings.HasPrefix(line, "curl -X DELETE") {
			want = http.StatusNoContent
		} else if step.section == "Errors" {
			want = http.StatusBadRequest
		}
		var status int
		if status, output = curl(t, line); status != want {
			t.Errorf("%s\nstatus %d, want %d: %s", line, status, want, output)
		}
	default:
		if strings.HasPrefix(line, "rollcall why") && step.output != nil { // The endpoint may still be registering.
			step.output.await(t, home)
		}
		want := 0
		if strings.HasPrefix(line, "rollcall diff") {
			want = 5
		}
		p := terminal(t, home, asAlice+line)
		_ = p.Wait(testContext(t, waitTimeout))
		if output = p.Log(); p.ExitCode() != want {
			t.Errorf("%s\nexit code %d, want %d: %s", line, p.ExitCode(), want, output)
		}
	}
	if step.output != nil {
		step.output.check(t, output)
	}
}

// declareFile writes the first file of the page about overrides in a file.
func declareFile(t *testing.T, home string) {
	t.Helper()
	text := codeBlocks(t, declaredPage, "yaml")[0]
	must(t, 0, os.WriteFile(filepath.Join(home, "fleet.yaml"), []byte(text), 0o600))
}

// get asks as a browser on a host does.
func (m *readmeHosts) get(client *http.Client, host, url, token string) (status int, body string, err error) {
	transport := &http.Transport{DialContext: m.network.Dialer(m.index[host])}
	defer transport.CloseIdleConnections()
	client.Transport = transport
	req := mustFunc(http.NewRequestWithContext(m.t.Context(), http.MethodGet, url, nil))(m.t)
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := client.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(b), err
}

func TestConsoleOpensFromAnotherMachine(t *testing.T) {
	t.Parallel()
	const server, desk = "10.0.0.5", "10.0.0.9"
	j := joinHosts{newReadmeHosts(t, server, desk)}
	eds, joined := j.startOn(server, "rollcall eds --ip "+server), filepath.Join(j.folder(server), "machine.yaml")
	if err := eds.Await(testContext(t, waitTimeout), func(context.Context) error { _, err := os.Stat(joined); return err }); err != nil {
		t.Fatal(err)
	}
	j.joins(desk, server, commandsStarting(t, consolePage, "rollcall invite")[0])
	console := j.startOn(desk, commandsStarting(t, consolePage, "rollcall console")[0]+" --no-browser")
	browser := &http.Client{Jar: mustFunc(cookiejar.New(nil))(t)}
	err := console.Await(testContext(t, waitTimeout), func(context.Context) error {
		at := strings.TrimSpace(console.Log())
		if !strings.HasPrefix(at, "http://127.0.0.1:") {
			return fmt.Errorf("it has printed %q", at)
		}
		if status, body, err := j.get(browser, desk, at, ""); err != nil || status != http.StatusOK || !strings.Contains(body, "<title>rollcall") {
			return fmt.Errorf("the page is %d, %w: %s", status, err, body)
		}
		at, _, _ = strings.Cut(at, "?")
		if _, body, err := j.get(browser, desk, at+"verdict", ""); err != nil || !strings.Contains(body, `"role":"operator"`) {
			return fmt.Errorf("the verdict is %w: %s", err, body)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestTokensOpenTheConsoleAndServeAPipeline(t *testing.T) {
	t.Parallel()
	const server, other = "10.0.0.5", "10.0.0.6" // the other one is down
	m := newReadmeHosts(t, server, other)
	lines := typedOf(t, ownKeysReference)
	for _, line := range []string{
		"rollcall certs init --dir . --host " + server, lines[0],
		"rollcall keygen token --role operator --name ci > ci.token 2>> tokens", "rollcall keygen token --name viewer > viewer.token 2>> tokens",
	} {
		if err := m.startOn(server, "sh -c '"+line+"'").Wait(testContext(t, waitTimeout)); err != nil {
			t.Fatal(err)
		}
	}
	eds := m.startOn(server, lines[1])
	if err := eds.Await(testContext(t, waitTimeout), func(context.Context) error {
		return m.startOn(server, "rollcall ping --server "+server+" --ca ca.pem").Wait(testContext(t, waitTimeout))
	}); err != nil {
		t.Fatal(err)
	}
	declareFile(t, m.home)
	pipeline := typedOf(t, declaredPage)
	p := m.startOn(server, "sh -c '"+strings.Join(slices.Insert(pipeline, 2, "test $? = 5 || exit 1"), "\n")+"'")
	if err := p.Wait(testContext(t, waitTimeout)); err != nil || !strings.Contains(p.Log(), "3 created") {
		t.Errorf("%v:\n%s", err, p.Log())
	}
}

func TestNotifyPage(t *testing.T) {
	acquireDefaultPorts(t)
	home, hook := t.TempDir(), newWebhook(t)
	lines := commandsOf(t, notifyPage)
	last := len(lines) - 1
	for _, line := range lines[:last] {
		line = strings.Replace(line, "https://hooks.slack.com/services/T000/B000/XXXX", hook.url, 1)
		if err := terminal(t, home, line).Wait(testContext(t, waitTimeout)); err != nil {
			t.Fatal(err)
		}
	}
	printed(t, notifyPage, "rollcall eds --notify notify.yaml --check").await(t, home)
	if err := terminal(t, home, lines[last]).Await(testContext(t, waitTimeout), localfleet.NewAPI(localfleet.DefaultAddresses().HTTP).Ready); err != nil {
		t.Error(err)
	}
}
