package containers

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

const (
	listedCaller   = "198.51.100.7" // The page's allow list has this address.
	unlistedCaller = "203.0.113.99"

	// identityCaddyfile is the protected application. It answers every path with the headers that identify the user.
	identityCaddyfile = `:8080 {
	respond "application: user=[{header.Remote-User}] email=[{header.X-Auth-Request-Email}] uri={uri}"
}`

	// forgedIdentity has the arguments with which curl claims to be another user.
	forgedIdentity = "-H 'Remote-User: root' -H 'X-Auth-Request-Email: root@example.org' "
)

func TestReleasePasswordRecipeProtectsAContainer(t *testing.T) {
	harness.Parallel(t)
	s := newLoginSite(t)
	first := harness.PrintedPasswords(s.follow("my/dash"))["ann"]
	s.awaitRefusal("dash")

	const site = " https://dash.example.org"
	s.awaitResponse(unlistedCaller, forgedIdentity+"-u ann:"+first+site+"/", "application: user=[ann] email=[] uri=/ status 200")
	s.assertRefused(listedCaller, forgedIdentity+site, 401)
	s.AwaitOutput(fleetServer, lan.PrintStatus, "all is well")

	// The test's machines have other addresses than the page's.
	later := harness.PrintedPasswords(s.run(strings.Replace(s.block("sh", "ann:new"), "198.51.100.0/24", listedCaller, 1)))
	s.awaitResponse(listedCaller, forgedIdentity+site, "user=[] email=[] uri=/ status 200")
	s.awaitResponse(unlistedCaller, "-d a=b -u ann:"+later["ann"]+site+"/form?x=1", "user=[ann] email=[] uri=/form?x=1 status 200")
	for _, request := range []string{"-u ann:" + first + site, "-u bob:" + later["bob"] + site, site} {
		s.assertRefused(unlistedCaller, request, 401)
	}

	s.removeContainers("dash")
	s.run(strings.Replace(s.block("sh", "my/dash"), "-l rollcall.forward-auth=required", "", 1))
	s.run(s.block("sh", "--forward-auth auto"))
	s.awaitResponse(unlistedCaller, site, "user=[] email=[] uri=/ status 200")
}

func TestReleaseWebhookRecipeOpensOnePath(t *testing.T) {
	harness.Parallel(t)
	s := newLoginSite(t)
	s.follow("my/dash")
	s.startGate()
	harness.AssertContains(t, s.run(s.block("sh", "--forward-auth gate/password")), "this replaces users (ann)")
	s.awaitRefusal("dash")

	const site, asAnn = " https://dash.example.org", "-u ann:" + caddyPassword
	s.awaitResponse(unlistedCaller, forgedIdentity+asAnn+site+"/", "application: user=[ann] email=[] uri=/ status 200")
	s.awaitResponse(unlistedCaller, "-d a=b "+asAnn+site+"/form?x=1", "user=[ann] email=[] uri=/form?x=1 status 200")
	for _, request := range []string{
		"-u ann:wrong" + site, forgedIdentity + site, "-d a=b" + site, site + "/healthz", site + "/password",
	} {
		s.assertRefused(unlistedCaller, request, 401)
	}
	s.AwaitOutput(fleetServer, lan.PrintStatus, "all is well")

	t.Log("a mistyped path approves nothing")
	for path, status := range map[string]int{"gate/pasword": 404, "gate/healthz": 204} {
		s.run("rollcall set dash --wait --forward-auth " + path)
		s.assertRefused(unlistedCaller, asAnn+site, status)
	}
	s.run("rollcall set dash --wait --forward-auth gate/password")

	t.Log("the exception opens one path")
	s.awaitResponse(unlistedCaller, forgedIdentity+"-d a=b"+site+"/webhook", "user=[] email=[] uri=/webhook status 200")
	for _, request := range []string{site + "/webhook/x", site + "/webhook?x=1", "-H 'X-Forwarded-Uri: /webhook'" + site} {
		s.assertRefused(unlistedCaller, request, 401)
	}

	t.Log("the service key keeps out another gate")
	s.addServiceKey()
	s.awaitResponse(unlistedCaller, asAnn+site, "user=[ann] email=[] uri=/ status 200")
	s.Admit("rollcall", listedCaller, fleetServer, "web-2", "")
	s.StartOn(listedCaller, "rollcall upstream --service gate")
	s.AwaitOutput(fleetServer, lan.PrintStatus, `service "gate" requires its key`)
	s.awaitInService("gate")
	s.awaitRefusal("dash")
}

func TestReleaseAllowListRecipeAdmitsOnlyListedCallers(t *testing.T) {
	harness.Parallel(t)
	s := newLoginSite(t)
	s.follow("my/admin")
	s.awaitRefusal("admin")

	const site = " https://admin.example.org"
	s.awaitResponse(listedCaller, forgedIdentity+site, "application: user=[] email=[] uri=/ status 200")
	for _, request := range []string{
		"-H 'X-Real-IP: " + listedCaller + "'" + site, "-H 'X-Forwarded-For: " + listedCaller + "'" + site,
		site + "/healthz",
	} {
		s.assertRefused(unlistedCaller, request, 403)
	}
	s.AwaitOutput(fleetServer, lan.PrintStatus, "all is well")
}

// loginSite has a machine like the one that "Require a login" starts from, with an EDS server, an HTTPS Envoy, Docker and
// an agent. Two more machines are callers. The home directory stands in for /etc/rollcall.
type loginSite struct {
	*engines.Engine
	server, agent, envoy *localfleet.Process
}

func newLoginSite(t *testing.T) *loginSite {
	t.Helper()
	prereq.Program(t, "caddy", "caddy")
	prereq.Program(t, "curl", "curl")
	caddy := harness.FetchCondaBinary(t, "caddy")
	s := &loginSite{Engine: engines.StartDocker(lan.New(t, fleetServer, listedCaller, unlistedCaller), fleetServer)}
	s.WriteFile("import.sh", importCaddyImages)
	s.WriteFile("admin.Caddyfile", identityCaddyfile)
	s.run("sh -e import.sh " + caddy + "; docker tag caddy:2 caddy:2.11; docker tag my/admin my/dash; docker tag my/admin my/wiki")

	s.run("mkdir tls; openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=site " +
		"-addext 'subjectAltName=DNS:*.example.org' -keyout tls/site.key -out tls/site.crt")
	// These options take the place of DNS and of a public CA, so that the page's curl commands run unchanged.
	s.WriteFile(".curlrc", s.Renames.Replace("connect-to = \":443:10.0.0.5:443\"\ncacert = tls/site.crt\nnoproxy = *\n"))
	s.WriteFile("routes.yaml", `"*": ["*.example.org"]`) // Labels may claim these hosts, as after rollcall init --domain.
	s.WriteFile("eds.yaml", s.Renames.Replace("ip: 10.0.0.5\nno-site-checks: true\nroute-policy: routes.yaml\n"))
	s.WriteFile("agent.yaml", "name: web-1\n")
	s.startServer()
	s.startAgent()
	s.startEnvoy()
	return s
}

func (s *loginSite) startServer() {
	s.T.Helper()
	s.server = s.StartFirstServer(fleetServer, "rollcall eds --config eds.yaml")
}

func (s *loginSite) startAgent() {
	s.T.Helper()
	s.agent = s.Start("rollcall agent --config agent.yaml")
	harness.AwaitLog(s.T, s.agent, "connected to an EDS server")
}

func (s *loginSite) stopAgent() {
	s.T.Helper()
	must.NoError(s.T, syscall.Kill(harness.ChildOf(s.T, s.agent.PID()), syscall.SIGTERM)) // nsenter does not pass on signals.
	must.NoError(s.T, s.agent.Wait(harness.Context(s.T)))
}

func (s *loginSite) startEnvoy() {
	s.T.Helper()
	s.envoy = s.StartOn(fleetServer, "rollcall envoy run --dynamic --listen :443 --tls-dir tls")
	s.awaitResponse(unlistedCaller, "https://unknown.example.org", "status 404")
}

func (s *loginSite) removeContainers(service string) {
	s.T.Helper()
	s.run("docker rm -f $(docker ps -q -f label=rollcall.service=" + service + ")")
}

// block returns the page's only code block in this language that contains the text.
func (s *loginSite) block(language, text string) string {
	s.T.Helper()
	return strings.ReplaceAll(docs.CodeBlockWith(s.T, docs.LoginPage, language, text), "/etc/rollcall", s.Home)
}

// run runs a script on the server's machine, and returns its standard output and error.
func (s *loginSite) run(script string) string {
	s.T.Helper()
	s.WriteFile("script.sh", s.Renames.Replace(script))
	return s.Sh("sh -e script.sh")
}

// follow runs the page's block of commands that contains the text, and returns its output.
func (s *loginSite) follow(text string) string {
	s.T.Helper()
	script := s.block("sh", text)
	output := s.run(script)
	docs.AssertNoWarning(s.T, script, output)
	return output
}

// startGate starts the login service of the recipe for webhooks.
func (s *loginSite) startGate() {
	s.T.Helper()
	// The test has no terminal, so it pipes the password in.
	hash := s.run("echo " + caddyPassword + " | " + strings.Replace(s.block("sh", "hash-password"), " -it ", " -i ", 1))
	caddyfile := strings.Replace(s.block("caddyfile", "YOUR_HASH"), "YOUR_HASH", hash, 1)
	s.WriteFile("gate.Caddyfile", caddyfile)
	s.follow("--name gate")
	s.awaitInService("gate")
}

// addServiceKey follows the page's section on service keys. It restarts the processes itself, in place of systemctl.
func (s *loginSite) addServiceKey() {
	s.T.Helper()
	addLine := func(name, text string) {
		s.WriteFile(name, string(harness.ReadFile(s.T, filepath.Join(s.Home, name)))+s.block("yaml", text))
	}
	s.follow("keygen")
	addLine("agent.yaml", "service-key:")
	s.stopAgent()
	s.startAgent()
	addLine("eds.yaml", "service-keys:")
	s.StopServer(s.server)
	s.startServer()
}

// awaitInService waits until exactly one endpoint of the service is served.
func (s *loginSite) awaitInService(service string) {
	s.T.Helper()
	s.AwaitOutput(fleetServer, "echo served=$(rollcall hosts "+service+" | grep -c ' up .* yes ').", "served=1.")
}

// awaitRefusal waits until an application is in service, and the request that ends its recipe prints what the page shows.
func (s *loginSite) awaitRefusal(service string) {
	s.T.Helper()
	s.awaitInService(service)
	request := docs.CommandsIn(s.block("sh", "https://"+service+"."))[0]
	s.AwaitPrinted(unlistedCaller, docs.Printed(s.T, docs.LoginPage, request))
}

// curlWithStatus prints the body of a response, and then its status.
const curlWithStatus = "curl -sS -w ' status %{http_code}' "

// awaitResponse repeats a request, which is given as arguments of curl, until the output of curlWithStatus ends with want.
func (s *loginSite) awaitResponse(caller, request, want string) {
	s.T.Helper()
	s.Eventually(func(ctx context.Context) error {
		got, err := s.TryScript(ctx, caller, curlWithStatus+request)
		if err == nil && !strings.HasSuffix(got, want) {
			err = fmt.Errorf("curl %s printed %q, want %q", request, got, want)
		}
		return err
	})
}

// assertRefused sends a request once, and checks its status and that the application has not answered it.
func (s *loginSite) assertRefused(caller, request string, status int) {
	s.T.Helper()
	got := s.Script(caller, curlWithStatus+request)
	if strings.Contains(got, "application:") || !strings.HasSuffix(got, fmt.Sprint("status ", status)) {
		s.T.Errorf("curl %s printed %q, want a refusal with status %d", request, got, status)
	}
}
