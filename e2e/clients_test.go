//go:build clients

package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/callers"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// make test has the same for Go and Python.
func TestClientsInNodeAndJavaNeedNoProxy(t *testing.T) {
	t.Parallel()
	needNoProxy(t, callers.Node, callers.Java)
}

func TestClientsInNodeAndJavaFollowADeploymentAfterTheDeathOfAnEDSServer(t *testing.T) {
	t.Parallel()
	followAfterADeath(t, callers.Node, callers.Java)
}

// make test has the same for Go and Python.
func TestClientsOfConsulInNodeRegister(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, file := range []string{"package.json", "package-lock.json"} {
		must(t, 0, os.WriteFile(filepath.Join(dir, file), mustFunc(os.ReadFile(filepath.Join("testdata", "consul", file)))(t), 0o600))
	}
	install := exec.CommandContext(t.Context(), "npm", "ci", "--prefix", dir, "--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline", "--fetch-retries", "5")
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("npm ci: %v\n%s", err, out)
	}
	registersAtConsul(t, noRetries, "env", "NODE_PATH="+filepath.Join(dir, "node_modules"), "node", mustFunc(filepath.Abs("testdata/consul/register.js"))(t))
}

// This is Spring Cloud Consul 4.3, with a TTL check.
func TestClientsOfConsulInSpringRegister(t *testing.T) {
	t.Parallel()
	springRegistersAtConsul(t, "testdata/consul/spring")
}

// This is Spring Cloud Consul 5.0, with its default HTTP check.
func TestClientsOfConsulInSpring5Register(t *testing.T) {
	t.Parallel()
	springRegistersAtConsul(t, "testdata/consul/spring5")
}

// springRegistersAtConsul builds and runs the application in a directory. Spring Cloud Consul deregisters an application
// only after it has stopped accepting connections, so Envoy has to retry.
func springRegistersAtConsul(t *testing.T, project string) {
	t.Helper()
	dir, source := t.TempDir(), mustFunc(filepath.Abs(project))(t)
	jars := filepath.Join(dir, "jars")
	for _, args := range [][]string{
		{"mvn", "--quiet", "--batch-mode", "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies", "-DoutputDirectory=" + jars},
		{"javac", "-cp", jars + "/*", "-d", dir, "Register.java"},
	} {
		c := exec.CommandContext(t.Context(), args[0], args[1:]...)
		c.Dir = source
		grpcPrograms.Lock() // That build runs Maven too, and concurrent downloads into Maven's cache can fail.
		out, err := c.CombinedOutput()
		grpcPrograms.Unlock()
		if err != nil {
			t.Fatalf("%s: %v\n%s", c, err, out)
		}
	}
	registersAtConsul(t, nil, "java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", dir+":"+jars+"/*", "program.Register")
}

// payments is a service with real servers, which callers in four languages call at once.
type payments struct {
	*harness
	programs *callers.Programs
	backends []callers.Backend
	callers  map[string]caller
}

func TestClientsOfFourLanguagesLoseNoCall(t *testing.T) {
	t.Parallel()
	languages := []string{callers.Go, callers.Python, callers.Node, callers.Java}
	p := &payments{harness: newHarness(t), programs: programs(t, languages...), callers: make(map[string]caller)}
	server := p.eds()
	for _, weight := range []string{"1", "1", "8"} {
		p.start(mustFunc(localfleet.FreePort())(t), "--weight", weight)
	}
	p.served()
	for _, language := range languages {
		p.callers[language] = p.caller(p.callerOptions(p.programs.Callers[language]))
		p.callers[language].awaitBackends(p.addresses()...)
	}
	for _, c := range p.callers {
		c.ask(500)
	}
	for _, c := range p.callers {
		c.spread(p.backends[0].Addr, p.backends[1].Addr, p.backends[2].Addr)
	}

	p.during("a rolling restart", 0, func() {
		for _, b := range p.backends {
			must(t, 0, b.Stop(testContext(t, waitTimeout)))
			p.backends = p.backends[1:]
			p.start(b.Port)
			p.served()
		}
	})
	p.during("a restart of the EDS server", 0, func() {
		server.Kill()
		p.eds()
		p.served()
	})
	p.during("the death of a server", 1, func() { // the call in flight
		p.backends[0].Kill()
		p.backends = p.backends[1:]
		p.served()
	})
	p.start(mustFunc(localfleet.FreePort())(t))
	for _, c := range p.callers {
		c.awaitBackends(p.addresses()...)
	}
}

func (p *payments) start(port int, flags ...string) {
	p.t.Helper()
	b := mustFunc(p.programs.StartBackend(p.Fleet, "payments", port, flags...))(p.t)
	p.t.Cleanup(b.Kill)
	p.backends = append(p.backends, b)
}

func (p *payments) addresses() (list []string) {
	for _, b := range p.backends {
		list = append(list, b.Addr)
	}
	return list
}

// served waits until the EDS server serves exactly the backends.
func (p *payments) served() {
	p.t.Helper()
	p.eventually("the backends are served", func(ctx context.Context) error {
		service, err := p.API.Service(ctx, "payments")
		served := 0
		for _, h := range service.Hosts {
			if h.Served {
				served++
			}
		}
		if err == nil && served != len(p.backends) {
			err = fmt.Errorf("%d of %d", served, len(p.backends))
		}
		return err
	})
}

// during fails the test if more calls of one caller fail while something happens, or if one takes
// long.
func (p *payments) during(what string, most int, happens func()) {
	p.t.Helper()
	loads, stalls := make(map[string]*callers.Load), startStallMeter(p.t)
	for language, c := range p.callers {
		loads[language] = c.StartLoad()
	}
	happens()
	time.Sleep(time.Second) // The load continues for a while, because a failure can follow its cause late.
	for language, l := range loads {
		calls := mustFunc(l.Stop())(p.t)
		failed, longest := 0, time.Duration(0)
		for _, c := range calls {
			if c.Failed() {
				failed++
			}
			longest = max(longest, stalls.elapsed(c.Sent, c.Received))
		}
		p.t.Logf("%s, %s: %d calls, %d failed, the longest took %s", what, language, len(calls), failed, longest)
		if failed > most || longest > 5*time.Second {
			p.t.Errorf("%s, %s: %d of %d calls failed, want %d at most; the longest took %s", what, language, failed, len(calls), most, longest)
		}
	}
}
