package e2e

import (
	"context"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const (
	startPage    = "docs/start.md"
	programsPage = "docs/programs.md"
	envoyPage    = "docs/envoy.md"
	grpcPage     = "docs/grpc.md"

	applicationsReference = "docs/reference/applications.md"
	registrationReference = "docs/reference/registration.md"
)

// pageCommands maps each command in a page to the test that runs it.
var pageCommands = map[string]map[string]string{
	startPage: {
		"rollcall upstream -p 8084 --service shop --route shop.example.org/api": "TestStartPageAddsAService",
		"rollcall envoy run --dynamic":                                          "TestStartPageAddsAService",
		"curl -H 'host: shop' localhost:10000/":                                 "TestStartPageAddsAService",
		"curl -H 'host: shop.example.org' localhost:10000/api/":                 "TestStartPageAddsAService",
		"rollcall routes": "TestStartPageAddsAService",
		"rollcall route set localhost myservice --wait": "TestStartPageAddsAService",
		"curl localhost:10000/":                         "TestStartPageAddsAService",

		"rollcall route set shop.example.org/api shop --wait": "TestStartPageRestoresTheRouteOnASecuredServer",

		"rollcall eds --ip 10.0.0.5":   "TestMachinesJoinByTheLinesOfTheManual",
		"rollcall invite":              "TestMachinesJoinByTheLinesOfTheManual",
		"rollcall join 10.0.0.5 TOKEN": "TestMachinesJoinByTheLinesOfTheManual",
		"rollcall upstream -p 8081":    "TestMachinesJoinByTheLinesOfTheManual",
		"rollcall leave":               "TestMachinesJoinByTheLinesOfTheManual",

		"rm -rf ~/.local/state/rollcall ~/.cache/rollcall": "TestStartPageRemovesEverything",
		"rm -f ~/go/bin/rollcall ~/go/bin/rollcall-eds":    "TestStartPageRemovesEverything",
	},
	programsPage: {
		"rollcall run --service shop --port 9000 --health /healthz -- " +
			"gunicorn --workers 2 --bind 127.0.0.1:9000 app:app": "TestClientsInWebFrameworksStopWithoutAFailedRequest",
		"rollcall run --service shop --port 9000 --health /healthz -- " +
			"uvicorn --workers 2 --port 9000 app:app": "TestClientsInWebFrameworksStopWithoutAFailedRequest",

		"rollcall run --service myservice --port 9000 --health / -- " +
			"python3 -m http.server --bind 127.0.0.1 9000": "TestProgramsPageRunsItsPrograms",

		"rollcall run --service site --port 8000 --health /healthz -- " +
			"gunicorn --bind 127.0.0.1:8000 mysite.wsgi": "TestLongDjangoWithProductionSettingsIsServedUnderRun",
		"docker run -d --restart unless-stopped -p 10.0.0.7::8000 --label rollcall.service=site " +
			"--label rollcall.health=/healthz my/site": "TestLongDjangoWithProductionSettingsIsServedInAContainer",

		"go mod init example.org/hello":                                       "TestProgramsPageRunsItsPrograms",
		"go mod edit -replace github.com/rollcall-fleet/rollcall=../rollcall": "TestProgramsPageRunsItsPrograms",
		"go mod tidy": "TestProgramsPageRunsItsPrograms",
		"go run .":    "TestProgramsPageRunsItsPrograms",

		"rollcall register --service cache --address 10.0.0.9:6379 --health tcp": "TestProgramOfAnotherMachineIsRegistered",
		"rollcall eds --allow-address 10.0.0.9":                                  "TestProgramOfAnotherMachineIsRegistered",
	},
	applicationsReference: {
		"rollcall register --service db --address 10.0.0.9:3306 " +
			`--health 'exec:mariadb --defaults-file=check.cnf -e "SELECT 1"'`: "TestLongMariaDBDoesNotBlockTheManualsHealthCheck",
	},
	registrationReference: {
		`curl -X PUT 127.0.0.1:8080/register/shop/127.0.0.1:9000 -d '{"health":"/healthz"}'`: "TestProgramsPageRegistersByRequests",
		"curl -X DELETE '127.0.0.1:8080/register/shop/127.0.0.1:9000?wait=acked'":            "TestProgramsPageRegistersByRequests",
		"curl -X PUT 127.0.0.1:8080/register/shop/127.0.0.1:9000":                            "TestProgramsPageRegistersByRequests",

		"rollcall agent --join 10.0.0.5 --gossip-key-file gossip.key --http 127.0.0.1:8080":         "TestProgramsRegisterAtTheAgentOfTheirMachine",
		"export ADDRESS=10.0.0.7:9000 EDS=https://10.0.0.5:8080 TOKEN=rollcall_...":                 "TestClientsOfTheDocumentationRegisterThemselves",
		`curl --cacert ca.pem -H "Authorization: Bearer $TOKEN" -X PUT $EDS/register/shop/$ADDRESS`: "TestClientsOfTheDocumentationRegisterThemselves",
	},
	envoyPage: {
		"envoy -c envoy/own.yaml": "TestSampleFilesWorkWithTheDefaultPorts",
	},
	grpcPage: {
		"rollcall upstream -p 8085 --service payments":            "TestGRPCProgramsNeedNoProxy",
		`eval "$(rollcall grpc env)"`:                             "TestGRPCProgramsNeedNoProxy",
		`eval "$(rollcall grpc env --eds eds.example.org:18000)"`: "TestGRPCProgramsFollowADeploymentAfterTheDeathOfAnEDSServer",
	},
}

func TestPageCommandsAreCovered(t *testing.T) {
	t.Parallel()
	for page, by := range pageCommands {
		assertCommandsCovered(t, page, commandsOf(t, page), by)
	}
}

func TestStartPageAddsAService(t *testing.T) {
	a, home := acquireDefaultPorts(t), t.TempDir()
	terminal(t, home, "rollcall eds")
	terminal(t, home, "rollcall upstream -p 8081")
	proxy := terminal(t, home, commandsStarting(t, startPage, "rollcall envoy run --dynamic")[0])
	terminal(t, home, commandsStarting(t, startPage, "rollcall upstream -p 8084 --service shop")[0])
	client := localfleet.NewClient(a.Listener, false).WithHost("shop")
	if err := proxy.Await(testContext(t, waitTimeout), func(ctx context.Context) error { return client.Get(ctx).Failure() }); err != nil {
		t.Fatal(err)
	}
	printed(t, startPage, "rollcall routes").await(t, home)
	setRoute := commandsStarting(t, startPage, "rollcall route set")[0]
	set := terminal(t, home, "env USER=alice "+setRoute)
	if err := set.Wait(testContext(t, waitTimeout)); err != nil {
		t.Errorf("%v:\n%s", err, set.Log())
	}
	printed(t, startPage, setRoute).check(t, set.Log())
	for _, line := range commandsStarting(t, startPage, "curl") {
		if status, body := curl(t, line); status != http.StatusOK || uuid.Validate(body) != nil {
			t.Errorf("%s\nstatus %d: %s", line, status, body)
		}
	}
}

func TestStartPageRestoresTheRouteOnASecuredServer(t *testing.T) {
	t.Parallel()
	const server = "10.0.0.5"
	j := joinHosts{newReadmeHosts(t, server)}
	j.startFirstServer(server, j.line("rollcall eds --ip"))
	j.startOn(server, j.line("rollcall upstream -p 8084 --service shop"))
	proxy := j.startOn(server, "ENVOY="+envoyPath+" "+j.line("rollcall envoy run --dynamic"))
	get := func(ctx context.Context, host string) localfleet.Answer {
		client := localfleet.NewClientVia(localfleet.DefaultAddresses().Listener, false, j.network.Dialer(j.index[server]))
		defer client.Close()
		return client.WithHost(host).WithPath("/api/").Get(ctx)
	}
	awaitSuccess := func(host string) {
		t.Helper()
		must(t, 0, proxy.Await(testContext(t, waitTimeout), func(ctx context.Context) error {
			return get(ctx, host).Failure()
		}))
	}

	awaitSuccess("shop")
	if got := get(testContext(t, waitTimeout), "shop.example.org"); got.Status != http.StatusNotFound {
		t.Errorf("with only --route, the response is %+v, want status 404", got)
	}
	j.output(server, j.line("rollcall route set shop.example.org/api"))
	awaitSuccess("shop.example.org")
}

func TestStartPageShowsWhatInviteAndJoinPrint(t *testing.T) {
	t.Parallel()
	const server, web = "10.0.0.5", "10.0.0.7"
	j := joinHosts{newReadmeHosts(t, server, web)}
	j.startFirstServer(server, j.line("rollcall eds --ip"))
	invite := j.startOn(server, "rollcall invite")
	must(t, 0, invite.Wait(testContext(t, waitTimeout)))
	printed(t, startPage, "rollcall invite").check(t, invite.Log())
	join := j.startOn(web, invite.Tail(1)+" --name web-1")
	must(t, 0, join.Wait(testContext(t, waitTimeout)))
	printed(t, startPage, "rollcall join 10.0.0.5 TOKEN").check(t, join.Log())
}

func TestStartPageRemovesEverything(t *testing.T) {
	home := t.TempDir()
	acquireDefaultPorts(t)
	eds := terminal(t, home, "rollcall eds")
	must(t, 0, eds.Await(testContext(t, waitTimeout), localfleet.NewAPI(localfleet.DefaultAddresses().HTTP).Ready))
	must(t, 0, terminal(t, home, "env XDG_CACHE_HOME= rollcall grpc env").Wait(testContext(t, waitTimeout)))
	must(t, 0, eds.Stop(testContext(t, waitTimeout)))
	left := func() (files []string) {
		must(t, 0, filepath.WalkDir(home, func(path string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				files = append(files, path)
			}
			return err
		}))
		return files
	}
	if before := left(); len(before) < 2 {
		t.Errorf("the server and the command wrote only %s", before)
	}
	must(t, 0, os.WriteFile(filepath.Join(home, "lines"), []byte(strings.Join(commandsStarting(t, startPage, "rm "), "\n")), 0o600))
	must(t, 0, terminal(t, home, "sh -e lines").Wait(testContext(t, waitTimeout)))
	if after := left(); len(after) != 1 {
		t.Errorf("these files remain: %s", after)
	}
}

func TestProgramsPageRegistersByRequests(t *testing.T) {
	acquireDefaultPorts(t)
	home := t.TempDir()
	must(t, 0, os.WriteFile(filepath.Join(home, "healthz"), nil, 0o600))
	program := terminal(t, home, "python3 -m http.server --bind 127.0.0.1 9000")
	must(t, 0, program.Await(testContext(t, waitTimeout), func(ctx context.Context) error {
		return localfleet.NewClient("127.0.0.1:9000", false).Get(ctx).Err
	}))
	eds := terminal(t, home, "rollcall eds")
	must(t, 0, eds.Await(testContext(t, waitTimeout), localfleet.NewAPI(localfleet.DefaultAddresses().HTTP).Ready))
	terminal(t, home, "rollcall envoy run --dynamic")
	lines := commandsStarting(t, registrationReference, "curl -X")
	register, deregister := lines[0], lines[1]
	awaitResponse(t, http.StatusOK, printed(t, registrationReference, register))
	status, body := curl(t, deregister)
	if status != http.StatusOK {
		t.Errorf("%s\nstatus %d: %s", deregister, status, body)
	}
	printed(t, registrationReference, deregister).check(t, body)
	for _, line := range lines[2:] {
		if status, body := curl(t, line); status != http.StatusOK {
			t.Errorf("%s\nstatus %d: %s", line, status, body)
		}
	}
}

// TestEnvoyPageHasTheSample compares the clusters in the page with the sample that
// TestSampleFilesWorkWithTheDefaultPorts runs.
func TestEnvoyPageHasTheSample(t *testing.T) {
	t.Parallel()
	_, sample, _ := strings.Cut(string(mustFunc(os.ReadFile("../envoy/own.yaml"))(t)), "\n  clusters:\n")
	want := strings.TrimSuffix(strings.ReplaceAll("\n  clusters:\n"+sample, "\n  ", "\n"), "\n")
	if got := "\n" + codeBlockWith(t, envoyPage, "yaml", "load_assignment"); got != want {
		t.Errorf("%s shows\n%s\nand envoy/own.yaml has\n%s", envoyPage, got, want)
	}
}

func TestEnvoyAcceptsTheDynamicSettingsOfTheEnvoyPage(t *testing.T) {
	t.Parallel()
	validate := exec.CommandContext(testContext(t, waitTimeout), envoyPath, "--mode", "validate", "--log-level", "error",
		"--config-path", "../envoy/own.yaml", "--config-yaml", codeBlockWith(t, envoyPage, "yaml", "dynamic_resources"))
	if out, err := validate.CombinedOutput(); err != nil {
		t.Errorf("Envoy rejects envoy/own.yaml with the dynamic settings of %s: %v\n%s", envoyPage, err, out)
	}
}
