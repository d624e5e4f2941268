//go:build clients

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/auth"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// documented are the programs that docs/programs.md has or names: what runs them, and their file.
var documented = map[string][]string{
	"python": {"python3", "app.py"},
	"node":   {"node", "shop.js"},
	"java":   {"java", "Shop.java"},
	"shell":  {"sh", "shop.sh"},
}

// onProgramsPage is a fleet with two EDS servers, in which programs run as the page has them.
type onProgramsPage struct {
	*harness
	dir    string
	env    []string // with the EDS server that they know at first
	expect []string // what Envoy has, sorted
}

// write puts a program into the folder: app.py is on the page.
func (p *onProgramsPage) write(name string) (file string) {
	p.t.Helper()
	var text []byte
	if name == "app.py" {
		text = []byte(fencedWith(p.t, programsPage, "python", "urllib"))
	} else {
		text = must2(os.ReadFile(filepath.Join("../examples/programs", name)))(p.t)
	}
	file = filepath.Join(p.dir, name)
	must(p.t, 0, os.WriteFile(file, text, 0o600))
	return file
}

// start runs a program at an address of its own.
func (p *onProgramsPage) start(name string, command ...string) (program *localfleet.Process, addr string) {
	p.t.Helper()
	addr = localfleet.Local(must2(localfleet.FreePort())(p.t))
	program = must2(localfleet.Start(localfleet.Command{
		Name: name, Path: must2(exec.LookPath(command[0]))(p.t), Args: command[1:], Dir: p.dir, Env: append(p.env, "ADDRESS="+addr, "PYTHONUNBUFFERED=1"), LogFile: filepath.Join(p.dir, name+".log"),
	}))(p.t)
	p.t.Cleanup(func() {
		program.Kill()
		if p.t.Failed() {
			p.t.Logf("the last lines of %s:\n%s", name, program.Tail(10))
		}
	})
	return program, addr
}

// stop ends a program, which has to wait until no client has a request there.
func (p *onProgramsPage) stop(program *localfleet.Process) {
	p.t.Helper()
	must(p.t, 0, program.Signal(syscall.SIGTERM))
	select {
	case <-program.Done():
	case <-within(p.t, patience).Done():
		p.t.Fatalf("%s does not end", program.Name)
	}
	if !strings.Contains(program.Log(), `{"acked":true}`) {
		p.t.Errorf("%s has ended without an answer:\n%s", program.Name, program.Log())
	}
}

// has waits until Envoy has the expected endpoints.
func (p *onProgramsPage) has() {
	p.t.Helper()
	p.eventually("the endpoints of Envoy", func(ctx context.Context) error {
		got, err := p.Admin.Healthy(ctx, localfleet.Backend)
		if slices.Sort(got); err == nil && !slices.Equal(got, p.expect) {
			err = fmt.Errorf("it has %v, not %v", got, p.expect)
		}
		return err
	})
}

func (p *onProgramsPage) expects(addr string) {
	p.expect = append(p.expect, addr)
	slices.Sort(p.expect)
}

// play runs all programs, has the first EDS server die, and stops them one after the other. No request may fail.
func (p *onProgramsPage) play(eds *localfleet.Process) {
	t := p.t
	t.Helper()
	programs, addrs := make(map[string]*localfleet.Process), make(map[string]string)
	for name, how := range documented {
		programs[name], addrs[name] = p.start(name, how[0], p.write(how[1]))
		p.expects(addrs[name])
	}
	old, addr := p.start("deployed", "sh", "-c", "exec python3 -m http.server --bind 127.0.0.1 ${ADDRESS#*:}")
	deploy, restart := p.write("deploy.sh"), fmt.Sprintf("kill %d; python3 -m http.server --bind 127.0.0.1 %s & echo $! >pid", old.PID(), strings.TrimPrefix(addr, "127.0.0.1:"))
	run := func(command ...string) {
		t.Helper()
		cmd := exec.CommandContext(within(t, patience), "sh", append([]string{deploy}, command...)...)
		cmd.Dir, cmd.Env = p.dir, append(append(os.Environ(), p.env...), "ADDRESS="+addr)
		must(t, 0, cmd.Run())
	}
	run("true")
	p.expects(addr)
	p.has()

	load := localfleet.StartLoad(within(t, 3*time.Minute), localfleet.NewClient(p.Addresses.Listener, true), 30) // Python's server has room for five that come at once
	run("sh", "-c", restart+" 2>&1")
	t.Cleanup(func() {
		var pid int
		_, _ = fmt.Sscan(string(must2(os.ReadFile(filepath.Join(p.dir, "pid")))(t)), &pid)
		_ = syscall.Kill(pid, syscall.SIGKILL)
	})
	eds.Kill()
	time.Sleep(2 * time.Second) // those that hold a request find the other server after one
	for name, program := range programs {
		p.stop(program)
		p.expect = slices.DeleteFunc(p.expect, func(addr string) bool { return addr == addrs[name] })
		p.has()
	}
	failed := 0
	answers := load.Stop()
	for _, a := range answers {
		if a.Status != http.StatusOK {
			if failed++; failed < 4 {
				t.Errorf("status %d after %s, body %q, %v", a.Status, a.Sent.Sub(answers[0].Sent), a.Body, a.Err)
			}
		}
	}
	t.Logf("%d of %d requests failed", failed, len(answers))
}

func TestClientsOfTheDocumentationRegisterThemselves(t *testing.T) {
	t.Parallel()
	t.Run("on one machine", func(t *testing.T) {
		t.Parallel()
		h := newHarness(t)
		h.Service = "shop"
		second := must2(localfleet.Fresh())(t)
		eds := h.eds("--join", second.Gossip)
		must2(h.StartEDSAt(second, "--join", h.Addresses.Gossip))(t)
		h.eventually("the other server runs", localfleet.NewAPI(second.HTTP).Ready)
		h.envoy("grpc", "--no-retries", "--eds", second.XDS)
		(&onProgramsPage{harness: h, dir: t.TempDir(), env: []string{"EDS=http://" + h.Addresses.HTTP}}).play(eds)
	})
	t.Run("with a token and a certificate", func(t *testing.T) {
		t.Parallel()
		l := newLocked(t)
		l.Service = "shop"
		token, line, err := auth.NewToken(auth.Identity{Name: "shop", Role: auth.Registrar, Services: "shop"})
		must(t, token, err)
		tokens := must2(os.ReadFile(l.at("tokens")))(t)
		l.write(l.at("tokens"), append(append(tokens, '\n'), line...))
		trust := exec.CommandContext(t.Context(), "keytool", "-importcert", "-noprompt", "-file", "ca.pem", "-keystore", "ca.p12", "-storepass", "changeit")
		trust.Dir = l.dir
		if out, err := trust.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		second, lock := must2(localfleet.Fresh())(t), []string{"--http-cert", l.files.Cert, "--http-key", l.files.Key, "--http-tokens", l.at("tokens")}
		eds := l.eds(append(lock, "--join", second.Gossip)...)
		must2(l.StartEDSAt(second, append(lock, "--join", l.Addresses.Gossip)...))(t)
		l.envoy("grpc", "--no-retries", "--eds", second.XDS)
		(&onProgramsPage{harness: l.harness, dir: l.dir, env: []string{
			"EDS=https://" + l.Addresses.HTTP, "TOKEN=" + token, "SSL_CERT_FILE=ca.pem", "NODE_EXTRA_CA_CERTS=ca.pem", "CURL_CA_BUNDLE=ca.pem",
			"JDK_JAVA_OPTIONS=-Djavax.net.ssl.trustStore=ca.p12 -Djavax.net.ssl.trustStorePassword=changeit",
		}}).play(eds)
	})
}

// A machine that has lost its power closes no connection.
func TestClientsOfTheDocumentationOutliveAnEDSServerThatHangs(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Service = "shop"
	second := must2(localfleet.Fresh())(t)
	eds := h.eds("--join", second.Gossip)
	must2(h.StartEDSAt(second, "--join", h.Addresses.Gossip))(t)
	h.eventually("the other server runs", localfleet.NewAPI(second.HTTP).Ready)
	p := &onProgramsPage{harness: h, dir: t.TempDir(), env: []string{"EDS=http://" + h.Addresses.HTTP}}
	programs := make(map[string]*localfleet.Process) // by address
	for name, how := range documented {
		program, addr := p.start(name, how[0], p.write(how[1]))
		programs[addr] = program
	}
	heardBy := func(api *localfleet.API, addr string) func(context.Context) error {
		return func(ctx context.Context) error {
			var svc client.Service
			err := api.Get(ctx, "/edsservice/"+h.Service, &svc)
			if err == nil && !slices.ContainsFunc(svc.Hosts, func(host client.Host) bool {
				return host.Addr().String() == addr && host.Served && host.Registered != nil && !host.Registered.Late && !host.Registered.Renewed.IsZero()
			}) {
				err = fmt.Errorf("it has %+v", svc.Hosts)
			}
			return err
		}
	}
	for addr, program := range programs {
		h.eventually(program.Name+" speaks to the first server", heardBy(h.API, addr))
	}
	must(t, 0, eds.Signal(syscall.SIGSTOP))
	for addr, program := range programs {
		h.eventually(program.Name+" finds the second server", heardBy(localfleet.NewAPI(second.HTTP), addr))
	}
	for _, program := range programs {
		p.stop(program)
	}
}
