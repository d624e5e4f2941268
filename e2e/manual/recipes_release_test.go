package manual

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/calls"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const recipeHost = "10.0.0.5"

func TestRecipesPageCommandsAreCovered(t *testing.T) {
	harness.Parallel(t)
	by := map[string]string{
		docs.Command(t, docs.RecipesPage+"#Django", "rollcall run"):       "TestReleaseDjangoWithProductionSettingsIsServedUnderRun",
		docs.Command(t, docs.RecipesPage+"#Django", "docker run"):         "TestReleaseDjangoWithProductionSettingsIsServedInAContainer",
		docs.Command(t, docs.RecipesPage+"#MariaDB", "rollcall register"): "TestReleaseMariaDBDoesNotBlockTheManualsHealthCheck",
	}
	by = withSections(t, by, "TestReleaseGiteaRecipeServesGit", docs.RecipesPage+"#Gitea")
	by = withSections(t, by, "TestReleaseJupyterLabRecipeRunsANotebook", docs.RecipesPage+"#JupyterLab")
	by = withSections(t, by, "TestReleaseMinIORecipeStoresObjects", docs.RecipesPage+"#MinIO")

	// No test installs these applications, so their recipes have to be tried by hand.
	var untested []string
	for _, name := range []string{"Docker Registry", "Node-RED", "Radicale", "Rails", "WordPress"} {
		untested = append(untested, docs.Commands(t, docs.RecipesPage+"#"+name)...)
	}
	lines := slices.DeleteFunc(docs.Commands(t, docs.RecipesPage), func(line string) bool { return slices.Contains(untested, line) })
	docs.AssertCovered(t, docs.RecipesPage, lines, by)
}

func TestReleaseGiteaRecipeServesGit(t *testing.T) {
	harness.Parallel(t)
	m := newRecipeMachine(t, harness.FetchCondaBinary(t, "gitea"))
	// These settings and the next two commands do the work of Gitea's installer.
	m.WriteFile("app.ini", docs.CodeBlockWith(t, docs.RecipesPage, "ini", "[server]")+`
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
[repository]
ENABLE_PUSH_CREATE_USER = true
[cron.update_checker]
ENABLED = false
`)
	const gitea = `gitea --work-path "$PWD" --config "$PWD/app.ini" `
	m.run(gitea + "migrate")
	m.run(gitea + "admin user create --admin --username alice --password correct-horse --email alice@example.org")
	m.followRecipe("gitea")

	m.WriteFile(".netrc", "default login alice password correct-horse\n")
	// Git sends a pack of more than 1 MiB in chunks, and Envoy cannot buffer it.
	m.run(`git init -b main source; cd source; head -c 8M /dev/urandom >data; git add data
		git -c user.name=Alice -c user.email=alice@example.org commit -m data`)
	for repository, url := range map[string]string{"site": "https://git.example.org", "call": "http://gitea"} {
		remote := url + "/alice/" + repository + ".git"
		m.run("git -C source push " + remote + " main")
		m.run("git clone " + remote + "; cmp source/data " + repository + "/data")
		// Gitea answers a new branch with a link for a pull request, which it builds from ROOT_URL. It does so only once
		// it has processed the first push in the background.
		pushNewBranch := m.asUser("git -C source push " + remote + " main:feature-$(date +%s%N) 2>&1")
		m.AwaitOutput(recipeHost, pushNewBranch, "https://git.example.org/alice/"+repository+"/pulls/new/feature")
	}
}

func TestReleaseMinIORecipeStoresObjects(t *testing.T) {
	harness.Parallel(t)
	m := newRecipeMachine(t,
		harness.FetchCondaBinary(t, "minio"),
		harness.FetchCondaBinary(t, "mc"))
	m.env = append(m.env, "MINIO_ROOT_USER=alice", "MINIO_ROOT_PASSWORD=correct-horse", "MINIO_UPDATE=off")
	m.followRecipe("minio")
	m.followRecipe("minio-console")

	m.run("head -c 70M /dev/urandom >original") // This is large enough for a multipart upload.
	for bucket, url := range map[string]string{"site": "https://s3.example.org", "call": "http://minio"} {
		// The signature covers the host and the escaped path, so MinIO notices if Envoy changes either.
		object := "'store/" + bucket + "/a b+c%2F~é'"
		m.run("mc alias set store " + url + " alice correct-horse; mc mb store/" + bucket)
		m.run("mc cp original " + object + "; mc cat " + object + " | cmp - original")
		_, link, _ := strings.Cut(m.run("mc share download "+object), "Share: ")
		m.run("curl -sSf '" + strings.TrimSpace(link) + "' | cmp - original")
	}
	// MinIO redirects a browser to its console.
	harness.AssertContains(t, m.run("curl -sSfL -A Mozilla -H 'Accept: text/html' https://s3.example.org/"), "MinIO Console")
}

func TestReleaseJupyterLabRecipeRunsANotebook(t *testing.T) {
	harness.Parallel(t)
	m := newRecipeMachine(t, harness.FetchCondaBinary(t, "jupyter"))
	m.env = append(m.env, "JUPYTER_TOKEN=correct-horse")
	m.WriteFile(".jupyter/jupyter_server_config.py", docs.CodeBlockWith(t, docs.RecipesPage, "python", "ServerApp"))
	m.followRecipe("jupyter")

	// The cell prints the command that started its kernel, which shows that it ran in JupyterLab and not in the client.
	m.WriteFile("parent.ipynb", `{"nbformat": 4, "nbformat_minor": 4, "metadata": {}, "cells": [{
		"cell_type": "code", "metadata": {}, "execution_count": null, "outputs": [],
		"source": "import psutil; print(psutil.Process().parent().cmdline())"}]}`)
	// The gateway client does not send its token when it opens a WebSocket.
	m.WriteFile(".jupyter/jupyter_nbconvert_config.py", `import functools, websocket
header = {"Authorization": "token correct-horse"}
websocket.create_connection = functools.partial(websocket.create_connection, header=header)
`)
	for _, url := range []string{"https://lab.example.org", "http://jupyter"} {
		// Like a browser, Jupyter's gateway client starts a kernel over HTTP, and talks to it over a WebSocket.
		output := m.run("JUPYTER_GATEWAY_URL=" + url + " JUPYTER_GATEWAY_AUTH_TOKEN=correct-horse " +
			"JUPYTER_GATEWAY_CA_CERTS=$SSL_CERT_FILE jupyter nbconvert --execute --to markdown --stdout parent.ipynb " +
			"--ExecutePreprocessor.kernel_manager_class=jupyter_server.gateway.managers.GatewayKernelManager")
		harness.AssertContains(t, output, "jupyter-lab")
	}
	// JupyterLab restricts its login cookie to HTTPS only if it trusts X-Forwarded-Proto.
	headers := m.run("curl -sSf -o /dev/null -D - 'https://lab.example.org/lab?token=correct-horse'")
	harness.AssertContains(t, headers, "; Secure")
}

// recipeMachine has an EDS server, an HTTPS Envoy and an Envoy for calls. Its network has no way out, so an application
// cannot look for updates or send telemetry.
type recipeMachine struct {
	*lan.Machines
	env []string // The assignments that every script exports, in the shell's syntax.
}

// newRecipeMachine starts a machine that has the given programs on its PATH.
func newRecipeMachine(t *testing.T, programs ...string) *recipeMachine {
	t.Helper()
	m := &recipeMachine{Machines: lan.New(t, recipeHost), env: []string{"USER=nobody", "no_proxy='*'"}}
	for _, program := range programs {
		m.env = append(m.env, `PATH="`+filepath.Dir(program)+`:$PATH"`)
	}
	for _, name := range []string{"SSL_CERT_FILE", "CURL_CA_BUNDLE", "GIT_SSL_CAINFO"} {
		m.env = append(m.env, name+"=$HOME/tls/site.crt")
	}
	m.WriteFile("hosts", "127.0.0.1 localhost git.example.org s3.example.org minio.example.org lab.example.org\n"+
		calls.IP+" gitea minio jupyter\n")
	m.Script(recipeHost, "mkdir tls; openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=site "+
		"-addext 'subjectAltName=DNS:*.example.org' -keyout tls/site.key -out tls/site.crt")
	// This does the work of calls.NetworkUnit. Without an owner, the rules outlast the process that loads them.
	m.WriteFile("calls.nft", strings.ReplaceAll(string(harness.ReadFile(t, "packaging/calls/calls.nft")), "flags owner", ""))
	m.Script(recipeHost, "nft --file calls.nft; ip address add "+calls.IP+" dev lo scope host")

	m.StartOn(recipeHost, "rollcall eds --no-site-checks")
	m.Eventually(m.API(recipeHost).Ready)
	m.StartOn(recipeHost, "rollcall envoy run --dynamic --listen :443 --tls-dir tls")
	m.StartOn(recipeHost,
		"rollcall envoy run --dynamic --node-id "+calls.NodeID+" --listen "+calls.Listener+" --admin "+calls.Admin)
	for _, url := range []string{"https://git.example.org/", "http://gitea/"} {
		m.AwaitOutput(recipeHost, m.asUser("curl -sS -w '%{http_code}' "+url), "404")
	}
	return m
}

// followRecipe runs the page's two commands for a service, which register it and set its route.
func (m *recipeMachine) followRecipe(service string) {
	t := m.T
	t.Helper()
	commands := docs.CommandsIn(docs.CodeBlockWith(t, docs.RecipesPage, "sh", "--service "+service+" "))
	if len(commands) != 2 {
		t.Fatalf("the recipe for %s has the commands %q, want two", service, commands)
	}
	harness.AwaitLog(t, m.start("exec env "+commands[0]), "endpoint in service")
	docs.AssertNoWarning(t, commands[1], m.run(commands[1]+" --wait 2>&1"))
}

func (m *recipeMachine) start(script string) *localfleet.Process {
	m.T.Helper()
	return m.StartOn(recipeHost, m.asUser(script))
}

// run returns the standard output of a script that must succeed. Its deadline is longer than usual, because an
// application's client can need many seconds of CPU time, which it shares with the builds of other tests.
func (m *recipeMachine) run(script string) string {
	m.T.Helper()
	ctx := harness.ContextFor(m.T, 5*time.Minute)
	return must.Get(m.TryScript(ctx, recipeHost, "exec "+m.asUser("set -x\n"+script)))(m.T)
}

// asUser returns a command that runs a script with the machine's hosts file and without privileges, because Gitea and
// JupyterLab refuse to run as root. Its PID namespace ensures that no child outlives the command.
func (m *recipeMachine) asUser(script string) string {
	m.T.Helper()
	file := filepath.Join(m.T.TempDir(), "script")
	exports := "export " + strings.Join(m.env, "\nexport ") + "\n"
	must.NoError(m.T, os.WriteFile(file, []byte(exports+script+"\n"), 0o600))
	return "unshare --pid --kill-child --mount-proc sh -ec " +
		"'mount --bind hosts /etc/hosts; unshare --map-user=65534 --map-group=65534 sh -e " + file + "'"
}
