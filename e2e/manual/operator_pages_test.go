package manual

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestOperatorPageCommandsAreCovered(t *testing.T) {
	harness.Parallel(t)
	for _, page := range []string{docs.OverridesPage, docs.ReleasesPage, docs.ScriptingPage} {
		by := make(map[string]string)
		for _, step := range stepsOf(t, page) {
			by[step.command] = cmp.Or(sectionTests[step.section], "TestOperatorPagesWorkAsDocumented")
		}
		docs.AssertCovered(t, page, docs.Commands(t, page), by)
	}
}

// manualCommands maps the commands in the sh and console blocks of pages to the tests that run them.
var manualCommands = map[string]map[string]string{
	docs.MonitoringPage: {
		"rollcall status": "TestOperatorPagesWorkAsDocumented",

		"(umask 077; rollcall keygen token --role viewer --name prometheus > prometheus.token 2>> tokens)": "TestPrometheusScrapesAJoinedFleetWithAToken",

		"ssh -t -L 9001:127.0.0.1:9001 root@203.0.113.5 rollcall console --no-browser --listen 127.0.0.1:9001": "TestConsoleOpensAtTheEndOfTheTunnel",

		"rollcall invite --role operator": "TestConsoleOpensFromAnotherMachine",
		"rollcall console":                "TestConsoleOpensFromAnotherMachine",
	},
	docs.NotificationsPage: {
		"install -m 600 /dev/null slack-url":                                 "TestNotificationsPageWorksAsDocumented",
		"echo 'https://hooks.slack.com/services/T000/B000/XXXX' > slack-url": "TestNotificationsPageWorksAsDocumented",
		"echo 'webhook_file: slack-url' > notify.yaml":                       "TestNotificationsPageWorksAsDocumented",
		"rollcall eds --notify notify.yaml --check":                          "TestNotificationsPageWorksAsDocumented",
		"rollcall eds --notify notify.yaml":                                  "TestNotificationsPageWorksAsDocumented",
	},
}

const (
	maintenanceHeading = "Show a maintenance page"
	retireHeading      = "Retire a service"
	fixedShareHeading  = "Set a fixed share"
)

const fileSection = docs.OverridesPage + "#Keep overrides in a file"

// sectionTests maps the sections of the pages for operators that need a fleet of their own to the tests that run them.
var sectionTests = map[string]string{
	maintenanceHeading: "TestMaintenancePageOutlivesTheApplicationAndEndsByItself",
	retireHeading:      "TestServiceAndMachineAreRetired",
	versionsHeading:    "TestPagesRunOnOneMachine",
}

// typedOf returns the commands in a page's console blocks.
func typedOf(t *testing.T, page string) (lines []string) {
	t.Helper()
	for _, block := range docs.CodeBlocks(t, page, "console") {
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
	harness.Parallel(t)
	for page, by := range manualCommands {
		if page == docs.MonitoringPage {
			by = withSections(t, by, "TestReleaseGoAccessReadsTheAccessLog", goAccessSection)
		}
		docs.AssertCovered(t, page, append(docs.Commands(t, page), typedOf(t, page)...), by)
	}
}

// The commands on the pages for operators do what the pages say, in order.
func TestOperatorPagesWorkAsDocumented(t *testing.T) {
	harness.Parallel(t)
	harness.AcquireDefaultPorts(t)
	home := t.TempDir()
	hosts := map[string]int{"myservice": 2, "payments": 2, "shop": 1, "shop-next": 1}
	for _, flags := range []string{
		"-p 8081", "-p 8082", "-p 0 --service shop", "-p 0 --service shop-next",
		"-p 0 --service payments --az eu-1b", "-p 0 --service payments --az eu-1a --tag machine=web-1",
	} {
		harness.Terminal(t, home, "rollcall upstream "+flags)
	}
	eds := harness.Terminal(t, home, "rollcall eds")
	err := eds.Await(harness.Context(t), func(ctx context.Context) error {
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
	proxy := harness.Terminal(t, home, "rollcall envoy run --dynamic")
	// The status counts an Envoy as soon as it connects, but the pages also show it as a client of single services.
	must.NoError(t, proxy.Await(harness.Context(t), testfleet.NewAdmin(localfleet.DefaultAddresses().Admin).Ready))
	// Until the Envoy's first load report, a ramp gets the warning that errors cannot roll it back.
	harness.Eventually(t, func(ctx context.Context) error {
		var payments client.Service
		err := localfleet.NewAPI(localfleet.DefaultAddresses().HTTP).Get(ctx, "/edsservice/payments", &payments)
		if err == nil && (payments.Load == nil || payments.Load.Clients == 0) {
			err = fmt.Errorf("the reported load is %+v", payments.Load)
		}
		return err
	})
	docs.Printed(t, docs.MonitoringPage, "rollcall status").Await(t, home)
	declareFile(t, home)
	// The file comes last, because it takes over the overrides that the other pages would change.
	overrides, inFile := stepsOf(t, docs.OverridesPage), stepsOf(t, fileSection)
	byHand := slices.DeleteFunc(overrides, func(step pageStep) bool {
		return slices.ContainsFunc(inFile, func(other pageStep) bool { return other.section == step.section })
	})
	for _, steps := range [][]pageStep{byHand, stepsOf(t, docs.ReleasesPage), stepsOf(t, docs.ScriptingPage), inFile} {
		if len(steps) < 5 {
			t.Errorf("a page has only the commands %+v", steps)
		}
		var canary *localfleet.Process
		for _, step := range steps {
			if step.section == fixedShareHeading && canary != nil { // The page says to stop a version that was rolled back.
				must.NoError(t, canary.Stop(harness.Context(t)))
				canary = nil
			}
			switch {
			case strings.HasPrefix(step.command, "rollcall upstream"): // It runs until it is stopped, or the test ends.
				canary = harness.Terminal(t, home, step.command)
			case sectionTests[step.section] == "":
				runStep(t, home, step)
			}
		}
	}
}

// The test stands in for Docker. It runs the container's command directly, on a free port.
func TestMaintenancePageOutlivesTheApplicationAndEndsByItself(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "caddy", "caddy")
	const host, text = "shop.example.org", "We will be back soon."
	h := harness.New(t)
	h.Service = "shop"
	eds := h.AddEDS()
	h.AddDynamicEnvoy(envoy.DeltaADS)
	shop := h.AddUpstream("--route", host)
	h.AwaitPathUpstreams(host, "/", shop)

	commands := sectionCommands(t, docs.OverridesPage, maintenanceHeading, 5)
	setRoute, startPage, pin, unpin := commands[0], commands[1], commands[2], commands[3]
	run := func(line string) { h.Rollcall(strings.Fields(line)[1:]...) }
	run(setRoute)
	overrides := h.AwaitWords(host, "export")

	_, server, found := strings.Cut(startPage, " -p 10.0.0.5:9100:80 caddy:2 ")
	if !found || !strings.Contains(server, " :80 ") {
		t.Fatalf("%s does not publish the server's port at the pinned address", startPage)
	}
	page := localfleet.LoopbackAddr(harness.FreePort(t))
	harness.Terminal(t, t.TempDir(), strings.Replace(server, ":80", page, 1))
	pin = strings.Replace(pin, "10.0.0.5:9100", page, 1)
	h.AwaitOutput(0, []string{"is not an endpoint that registered itself"}, strings.Fields(pin)[1:]...)
	h.AwaitProxied(host, "/cart", http.StatusServiceUnavailable, text)
	run(unpin)
	h.AwaitPathUpstreams(host, "/", shop)

	// The page stays while the application is replaced, although a restart of the EDS server ends the claim to the route.
	run(pin)
	must.NoError(t, shop.Stop(harness.Context(t)))
	h.AwaitProxied(host, "/cart", http.StatusServiceUnavailable, text)
	must.NoError(t, eds.Stop(harness.Context(t)))
	h.AddEDS()
	h.AwaitWords(host, "routes")
	h.AwaitProxied(host, "/cart", http.StatusServiceUnavailable, text)
	shop = h.AddUpstream()
	h.AwaitProxied(host, "/cart", http.StatusServiceUnavailable, text)

	run(strings.Replace(pin, "--for 1h", "--for 2s", 1))
	h.AwaitPathUpstreams(host, "/", shop)
	if after := h.AwaitWords(host, "export"); after != overrides {
		t.Errorf("the overrides after the maintenance are\n%s\nwant\n%s", after, overrides)
	}
}

// runStep runs a command of a page, and fails t unless its exit code or HTTP status and its output are as documented.
func runStep(t *testing.T, home string, step pageStep) {
	t.Helper()
	var output string
	switch line := step.command; {
	case strings.HasPrefix(line, "curl -N"): // It runs until it is interrupted.
		req := must.Get(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+strings.Fields(line)[2], nil))(t)
		resp := must.Get(http.DefaultClient.Do(req))(t)
		defer resp.Body.Close()
		if kind := resp.Header.Get("Content-Type"); !strings.HasPrefix(kind, "text/event-stream") {
			t.Errorf("%s\nstatus %d, type %q", line, resp.StatusCode, kind)
		}
	case strings.HasPrefix(line, "curl "):
		want := http.StatusOK
		if strings.HasPrefix(line, "curl -X DELETE") {
			want = http.StatusNoContent
		} else if strings.HasPrefix(line, "curl -X POST") {
			want = http.StatusCreated
		} else if step.section == "Errors" {
			want = http.StatusBadRequest
		}
		var status int
		if status, output = curl(t, line); status != want {
			t.Errorf("%s\nstatus %d, want %d: %s", line, status, want, output)
		}
	default:
		if strings.HasPrefix(line, "rollcall why") && step.output != nil { // The endpoint may still be registering.
			step.output.Await(t, home)
		}
		want := 0
		if strings.HasPrefix(line, "rollcall diff") {
			want = 5
		}
		p := harness.Terminal(t, home, asAlice+line)
		_ = p.Wait(harness.Context(t))
		if output = p.Log(); p.ExitCode() != want {
			t.Errorf("%s\nexit code %d, want %d: %s", line, p.ExitCode(), want, output)
		}
		switch {
		case strings.HasPrefix(line, "rollcall merge"): // It warns that nothing listens at the example's address.
		case strings.HasPrefix(line, "rollcall import"): // It takes over that merged list.
			docs.AssertNoWarning(t, line, strings.Replace(output, "rollcall: warning: 127.0.0.1:9000 refuses connections\n", "", 1))
		case strings.HasPrefix(line, "rollcall drain 127.0.0.1 "): // That machine has every endpoint of the example.
			if !strings.Contains(output, "myservice is left with no endpoint in service") {
				t.Errorf("%s does not warn about the outage: %s", line, output)
			}
		default:
			docs.AssertNoWarning(t, line, output)
		}
	}
	if step.output != nil {
		step.output.Check(t, output)
	}
}

// declareFile writes the file that the commands of fileSection apply.
func declareFile(t *testing.T, home string) {
	t.Helper()
	text := docs.CodeBlockWith(t, fileSection, "yaml", "request_timeout")
	must.NoError(t, os.WriteFile(filepath.Join(home, "fleet.yaml"), []byte(text), 0o600))
}

func TestConsoleOpensFromAnotherMachine(t *testing.T) {
	harness.Parallel(t)
	const server, desk = "10.0.0.5", "10.0.0.9"
	j := lan.New(t, server, desk)
	eds, joined := j.StartOn(server, "rollcall eds --ip "+server), filepath.Join(j.JoinedDir(server), "machine.yaml")
	if err := eds.Await(harness.Context(t), func(context.Context) error { _, err := os.Stat(joined); return err }); err != nil {
		t.Fatal(err)
	}
	j.Join(desk, server, docs.Command(t, docs.MonitoringPage, "rollcall invite"))
	console := j.StartOn(desk, docs.Command(t, docs.MonitoringPage, "rollcall console")+" --no-browser")
	browser := &http.Client{Jar: must.Get(cookiejar.New(nil))(t)}
	err := console.Await(harness.Context(t), func(context.Context) error {
		at := strings.TrimSpace(console.Log())
		if !strings.HasPrefix(at, "http://127.0.0.1:") {
			return fmt.Errorf("it has printed %q", at)
		}
		if status, body, err := j.Get(browser, desk, at, ""); err != nil || status != http.StatusOK || !strings.Contains(body, "<title>rollcall") {
			return fmt.Errorf("the page is %d, %w: %s", status, err, body)
		}
		at, _, _ = strings.Cut(at, "?")
		if _, body, err := j.Get(browser, desk, at+"verdict", ""); err != nil || !strings.Contains(body, `"role":"operator"`) {
			return fmt.Errorf("the verdict is %w: %s", err, body)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// The test stands in for ssh. It runs the remote command on the server, and connects to the forwarded address from there.
func TestConsoleOpensAtTheEndOfTheTunnel(t *testing.T) {
	harness.Parallel(t)
	const server = "10.0.0.5"
	j := lan.New(t, server)
	j.StartFirstServer(server, "rollcall eds --ip "+server)
	ssh, remote, _ := strings.Cut(docs.Command(t, docs.MonitoringPage, "ssh "), " root@203.0.113.5 ")
	localPort, target, _ := strings.Cut(strings.TrimPrefix(ssh, "ssh -t -L "), ":")
	console := j.StartOn(server, remote)
	browser := &http.Client{Jar: must.Get(cookiejar.New(nil))(t)}
	must.NoError(t, console.Await(harness.Context(t), func(context.Context) error {
		path, ok := strings.CutPrefix(strings.TrimSpace(console.Log()), "http://127.0.0.1:"+localPort+"/")
		if !ok {
			return fmt.Errorf("it has printed no URL with the tunnel's port %s", localPort)
		}
		if _, body, err := j.Get(browser, server, "http://"+target+"/"+path, ""); err != nil || !strings.Contains(body, "<title>rollcall") {
			return fmt.Errorf("the page is %w: %s", err, body)
		}
		return nil
	}))
}

func TestTokensOpenTheConsoleAndServeAPipeline(t *testing.T) {
	harness.Parallel(t)
	const server, other = "10.0.0.5", "10.0.0.6" // the other one is down
	m := lan.New(t, server, other)
	lines := typedOf(t, docs.OwnKeysSection)
	for _, line := range []string{
		"rollcall certs init --dir . --host " + server, lines[0],
		"rollcall keygen token --role operator --name ci > ci.token 2>> tokens", "rollcall keygen token --name viewer > viewer.token 2>> tokens",
	} {
		if err := m.StartOn(server, "sh -c '"+line+"'").Wait(harness.Context(t)); err != nil {
			t.Fatal(err)
		}
	}
	eds := m.StartOn(server, lines[1])
	if err := eds.Await(harness.Context(t), func(context.Context) error {
		return m.StartOn(server, "rollcall ping --server "+server+" --ca ca.pem").Wait(harness.Context(t))
	}); err != nil {
		t.Fatal(err)
	}
	declareFile(t, m.Home)
	pipeline := typedOf(t, fileSection)
	p := m.StartOn(server, "sh -c '"+strings.Join(slices.Insert(pipeline, 2, "test $? = 5 || exit 1"), "\n")+"'")
	if err := p.Wait(harness.Context(t)); err != nil || !strings.Contains(p.Log(), "3 created") {
		t.Errorf("%v:\n%s", err, p.Log())
	}
}

func TestNotificationsPageWorksAsDocumented(t *testing.T) {
	harness.Parallel(t)
	harness.AcquireDefaultPorts(t)
	home, hook := t.TempDir(), harness.NewWebhook(t)
	lines := docs.Commands(t, docs.NotificationsPage)
	last := len(lines) - 1
	for _, line := range lines[:last] {
		line = strings.Replace(line, "https://hooks.slack.com/services/T000/B000/XXXX", hook.URL, 1)
		if err := harness.Terminal(t, home, line).Wait(harness.Context(t)); err != nil {
			t.Fatal(err)
		}
	}
	docs.Printed(t, docs.NotificationsPage, "rollcall eds --notify notify.yaml --check").Await(t, home)
	if err := harness.Terminal(t, home, lines[last]).Await(harness.Context(t), localfleet.NewAPI(localfleet.DefaultAddresses().HTTP).Ready); err != nil {
		t.Error(err)
	}
}
