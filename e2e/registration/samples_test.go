package registration

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/auth"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// sampleCommands start the sample applications of examples/programs.
var sampleCommands = map[string][]string{
	"python": {"python3", "shop.py"},
	"node":   {"node", "shop.js"},
	"java":   {"java", "Shop"},
	"shell":  {"sh", "shop.sh"},
}

// drainConfirmed is what each sample logs when the response to its DELETE says that no request is in flight.
const drainConfirmed = "deregistered, no requests in flight"

// sampleFleet is a fleet in which the samples of examples/programs run.
type sampleFleet struct {
	*harness.Fleet
	dir    string
	env    []string // Includes the EDS server that the samples contact first.
	expect []string // The endpoints that Envoy should have, sorted.
}

// newSampleFleet copies the samples into dir and compiles those in Java.
func newSampleFleet(h *harness.Fleet, dir string, env ...string) *sampleFleet {
	h.T.Helper()
	docs.CopySamples(h.T, dir)
	javac := exec.CommandContext(h.T.Context(), "javac", "-Xlint:all", "-Werror", "Rollcall.java", "Shop.java")
	javac.Dir = dir
	if out, err := javac.CombinedOutput(); err != nil {
		h.T.Fatalf("javac: %v\n%s", err, out)
	}
	return &sampleFleet{Fleet: h, dir: dir, env: env}
}

// start runs an application on a free port of 127.0.0.1.
func (p *sampleFleet) start(name string, command ...string) (program *localfleet.Process, addr string) {
	p.T.Helper()
	addr = localfleet.LoopbackAddr(harness.FreePort(p.T))
	return p.startAt(addr, name, command...), addr
}

func (p *sampleFleet) startAt(addr, name string, command ...string) *localfleet.Process {
	p.T.Helper()
	program := must.Get(localfleet.Start(localfleet.Command{
		Name: name, Path: must.Get(exec.LookPath(command[0]))(p.T), Args: command[1:], Dir: p.dir,
		Env:     slices.Concat(p.env, []string{"ADDRESS=" + addr, "PYTHONUNBUFFERED=1"}),
		LogFile: filepath.Join(p.dir, name+".log"),
	}))(p.T)
	p.T.Cleanup(func() {
		harness.KillGroup(program)
		if p.T.Failed() {
			p.T.Logf("the last lines of %s:\n%s", name, program.Tail(10))
		}
	})
	return program
}

// stop sends a signal to a sample, which must exit only after rollcall has confirmed its drain.
func (p *sampleFleet) stop(program *localfleet.Process, signal syscall.Signal) {
	p.T.Helper()
	must.NoError(p.T, program.Signal(signal))
	p.awaitExit(program, drainConfirmed)
}

// awaitExit waits until an application has exited, and checks that its log contains the confirmation of a drain.
func (p *sampleFleet) awaitExit(program *localfleet.Process, confirmation string) {
	p.T.Helper()
	select {
	case <-program.Done():
	case <-harness.Context(p.T).Done():
		p.T.Fatalf("%s does not exit", program.Name)
	}
	if !strings.Contains(program.Log(), confirmation) {
		p.T.Errorf("%s exited without a confirmed drain:\n%s", program.Name, program.Log())
	}
}

// awaitRenewal waits until the endpoint is in service and renews its registration at the EDS server of this API.
func (p *sampleFleet) awaitRenewal(api *localfleet.API, name, addr string) {
	p.T.Helper()
	renews := func(host client.Host) bool {
		r := host.Registered
		return host.Addr().String() == addr && host.Served && r != nil && !r.Late && !r.Renewed.IsZero()
	}
	p.Eventually(name+" renews its registration at the expected server", func(ctx context.Context) error {
		var svc client.Service
		err := api.Get(ctx, "/edsservice/"+p.Service, &svc)
		if err == nil && !slices.ContainsFunc(svc.Hosts, renews) {
			err = fmt.Errorf("the server has %+v", svc.Hosts)
		}
		return err
	})
}

// awaitServerList waits until a sample has read the response to its registration, from which it learns of the other EDS
// servers. A server lists the registration before it responds.
func (p *sampleFleet) awaitServerList(api *localfleet.API, program *localfleet.Process, addr string) {
	p.T.Helper()
	p.awaitRenewal(api, program.Name, addr)
	if program.Name != "shell" {
		harness.AwaitLog(p.T, program, "in service")
		return
	}
	// This sample logs nothing on success, but it sleeps only after it has read a response.
	p.Eventually("the shell sample waits for its next renewal", func(ctx context.Context) error {
		return exec.CommandContext(ctx, "pgrep", "--pgroup", fmt.Sprint(program.PID()), "--full", "^sleep [0-9]{2}$").Run()
	})
}

// awaitEndpoints waits until Envoy has the expected endpoints.
func (p *sampleFleet) awaitEndpoints() {
	p.T.Helper()
	p.Eventually("the endpoints of Envoy", func(ctx context.Context) error {
		got, err := p.Admin.HealthyAddrs(ctx, localfleet.Backend)
		if slices.Sort(got); err == nil && !slices.Equal(got, p.expect) {
			err = fmt.Errorf("it has %v, not %v", got, p.expect)
		}
		return err
	})
}

func (p *sampleFleet) expects(addr string) {
	p.expect = append(p.expect, addr)
	slices.Sort(p.expect)
}

// play starts all samples, kills the first EDS server, and stops the samples one after the other. No request may fail.
func (p *sampleFleet) play(eds *localfleet.Process, second *localfleet.API) {
	t := p.T
	t.Helper()
	programs, addrs := make(map[string]*localfleet.Process), make(map[string]string)
	for name, command := range sampleCommands {
		programs[name], addrs[name] = p.start(name, command...)
		p.expects(addrs[name])
	}
	old, addr := p.start("deployed", "sh", "-c", "exec python3 -m http.server --bind 127.0.0.1 ${ADDRESS#*:}")
	restart := fmt.Sprintf("while kill %d; do sleep 0.05; done; python3 -m http.server --bind 127.0.0.1 %s & echo $! >pid",
		old.PID(), strings.TrimPrefix(addr, "127.0.0.1:"))
	run := func(command ...string) {
		t.Helper()
		cmd := exec.CommandContext(harness.Context(t), "sh", append([]string{"deploy.sh"}, command...)...)
		cmd.Dir, cmd.Env = p.dir, append(append(os.Environ(), p.env...), "ADDRESS="+addr)
		must.NoError(t, cmd.Run())
	}
	run("true")
	p.expects(addr)
	p.awaitEndpoints()

	// The rate is low because Python's server has a backlog of only five connections.
	load := localfleet.StartLoad(harness.ContextFor(t, 3*time.Minute), testfleet.NewClient(p.Addresses.Listener, true), 30)
	run("sh", "-c", restart+" 2>&1")
	t.Cleanup(func() {
		var pid int
		_, _ = fmt.Sscan(string(harness.ReadFile(t, filepath.Join(p.dir, "pid"))), &pid)
		_ = syscall.Kill(pid, syscall.SIGKILL)
	})
	for name, program := range programs {
		p.awaitServerList(p.API, program, addrs[name])
	}
	// Nothing renews the registration that deploy.sh made, so it must be replicated before its server is killed.
	p.Eventually("the second server has every endpoint", harness.HasServedCount(second, p.Service, len(p.expect)))
	eds.Kill()
	for name, addr := range addrs {
		p.awaitRenewal(second, name, addr)
	}
	// No drain is confirmed until some seconds after gossip has noticed the death, and a DELETE waits only ten seconds.
	p.Eventually("the second server knows that the first is dead", func(ctx context.Context) error {
		var got struct{ Members []client.Member }
		err := second.Get(ctx, "/members", &got)
		if err == nil && slices.ContainsFunc(got.Members, func(m client.Member) bool {
			return m.Gossip.String() == p.Addresses.Gossip && m.Liveness == "alive"
		}) {
			err = fmt.Errorf("the members are %+v", got.Members)
		}
		return err
	})
	for name, program := range programs {
		p.stop(program, syscall.SIGTERM)
		p.expect = slices.DeleteFunc(p.expect, func(addr string) bool { return addr == addrs[name] })
		p.awaitEndpoints()
	}
	allSucceeded(t, load.Stop())
}

// allSucceeded fails the test unless requests were sent and every response has status 200.
func allSucceeded(t *testing.T, answers localfleet.Answers) {
	t.Helper()
	if len(answers) == 0 {
		t.Error("no request was sent")
	}
	failed := 0
	for _, a := range answers {
		if a.Status != http.StatusOK {
			if failed++; failed < 4 {
				t.Errorf("status %d after %s, body %q, %v", a.Status, a.Sent.Sub(answers[0].Sent), a.Body, a.Err)
			}
		}
	}
	t.Logf("%d of %d requests failed", failed, len(answers))
}

// awaitSecondServer waits until a second EDS server is ready, and both servers know each other. Until then, the first
// would not tell the samples where to fail over.
func awaitSecondServer(h *harness.Fleet, api *localfleet.API, gossipAddr string) {
	h.T.Helper()
	h.Eventually("the second server is ready", api.Ready)
	h.AwaitPeer(h.API, gossipAddr)
	h.AwaitPeer(api, h.Addresses.Gossip)
}

func TestReleaseClientsOfTheDocumentationRegisterThemselves(t *testing.T) {
	harness.Parallel(t)
	t.Run("on one machine", func(t *testing.T) {
		harness.Parallel(t)
		h := harness.New(t)
		h.Service = "shop"
		second := harness.FreeAddresses(t)
		eds := h.AddEDS("--join", second.Gossip)
		must.Get(h.StartEDSAt(second, "--join", h.Addresses.Gossip))(t)
		awaitSecondServer(h, localfleet.NewAPI(second.HTTP), second.Gossip)
		h.AddEnvoy("grpc", "--no-retries", "--eds", second.XDS)
		newSampleFleet(h, t.TempDir(), "EDS=http://"+h.Addresses.HTTP).play(eds, localfleet.NewAPI(second.HTTP))
	})
	t.Run("with a token and a certificate", func(t *testing.T) {
		harness.Parallel(t)
		l := harness.NewSecured(t)
		l.Service = "shop"
		token, line, err := auth.NewToken(auth.Identity{Name: "shop", Role: auth.Registrar, Services: "shop"})
		must.NoError(t, err)
		tokens := harness.ReadFile(t, l.Path("tokens"))
		l.Write(l.Path("tokens"), append(append(tokens, '\n'), line...))
		trust := exec.CommandContext(t.Context(), "keytool", "-importcert", "-noprompt", "-file", "ca.pem", "-keystore", "ca.p12", "-storepass", "changeit")
		trust.Dir = l.Dir
		if out, err := trust.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		second, lock := harness.FreeAddresses(t), []string{"--http-cert", l.Files.Cert, "--http-key", l.Files.Key, "--http-tokens", l.Path("tokens")}
		eds := l.AddEDS(append(lock, "--join", second.Gossip)...)
		must.Get(l.StartEDSAt(second, append(lock, "--join", l.Addresses.Gossip)...))(t)
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(l.CA.PEM)
		secondAPI := localfleet.NewAPI(second.HTTP)
		testfleet.UseTLS(secondAPI, &tls.Config{RootCAs: roots}, l.Token)
		awaitSecondServer(l.Fleet, secondAPI, second.Gossip)
		l.AddEnvoy("grpc", "--no-retries", "--eds", second.XDS)
		newSampleFleet(l.Fleet, l.Dir,
			"EDS=https://"+l.Addresses.HTTP, "TOKEN="+token,
			"SSL_CERT_FILE=ca.pem", "NODE_EXTRA_CA_CERTS=ca.pem", "CURL_CA_BUNDLE=ca.pem",
			"JDK_JAVA_OPTIONS=-Djavax.net.ssl.trustStore=ca.p12 -Djavax.net.ssl.trustStorePassword=changeit",
		).play(eds, secondAPI)
	})
}

// A stopped process stands in for a machine that has lost power, because neither closes its connections.
func TestReleaseClientsOfTheDocumentationOutliveAnEDSServerThatHangs(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.Service = "shop"
	second := harness.FreeAddresses(t)
	eds := h.AddEDS("--join", second.Gossip)
	must.Get(h.StartEDSAt(second, "--join", h.Addresses.Gossip))(t)
	awaitSecondServer(h, localfleet.NewAPI(second.HTTP), second.Gossip)
	p := newSampleFleet(h, t.TempDir(), "EDS=http://"+h.Addresses.HTTP)
	programs := make(map[string]*localfleet.Process) // by address
	for name, command := range sampleCommands {
		program, addr := p.start(name, command...)
		programs[addr] = program
	}
	for addr, program := range programs {
		p.awaitServerList(h.API, program, addr)
	}
	must.NoError(t, eds.Signal(syscall.SIGSTOP))
	for addr, program := range programs {
		p.awaitRenewal(localfleet.NewAPI(second.HTTP), program.Name, addr)
	}
	for _, program := range programs {
		p.stop(program, syscall.SIGTERM)
	}
}

func TestReleaseClientsOfTheDocumentationServeOnIPv6AndDrainOnCtrlC(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.Service = "shop"
	h.AddEDS()
	p := newSampleFleet(h, t.TempDir(), "EDS=http://"+h.Addresses.HTTP)
	for name, command := range sampleCommands {
		addr := fmt.Sprintf("[::1]:%d", harness.FreePort(t))
		// Tests that run as a background job inherit an ignored SIGINT, which Java and the shell would keep ignoring.
		program := p.startAt(addr, name, slices.Concat([]string{"env", "--default-signal=INT"}, command)...)
		p.awaitRenewal(h.API, name, addr)
		must.NoError(t, syscall.Kill(-program.PID(), syscall.SIGINT)) // Ctrl-C signals the whole process group.
		p.awaitExit(program, drainConfirmed)
	}
}

func TestReleaseClientsOfTheDocumentationSendAHealthPathAndAnInstance(t *testing.T) {
	harness.Parallel(t)
	type registration struct{ Health, Instance string }
	var received sync.Map // The latest registration of each address.
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body registration
		if err := json.NewDecoder(r.Body).Decode(&body); err == nil {
			received.Store(strings.TrimPrefix(r.URL.Path, "/register/shop/"), body)
		}
		http.Error(w, "this server only records requests", http.StatusServiceUnavailable)
	}))
	t.Cleanup(server.Close)
	p := newSampleFleet(harness.New(t), t.TempDir(), "EDS="+server.URL)
	for name, command := range sampleCommands {
		program, addr := p.start(name, command...)
		harness.AwaitLog(t, program, "this server only records requests") // A sample must show the server's explanation.
		value, _ := received.Load(addr)
		if body, _ := value.(registration); !strings.HasPrefix(body.Health, "/") || body.Instance == "" {
			t.Errorf("%s sent %+v", name, body)
		}
	}
}

// The kernel may deliver a signal to any thread of a process, but Python runs its handlers only in the main thread.
func TestReleaseClientsInPythonDrainWhicheverThreadReceivesTheSignal(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.Service = "shop"
	h.AddEDS()
	p := newSampleFleet(h, t.TempDir(), "EDS=http://"+h.Addresses.HTTP)
	// The added thread signals itself, once the test has sent SIGUSR1 to say that the sample is in service.
	program, _ := p.start("python", "python3", "-c", `
import signal, threading, shop

def signal_this_thread():
    signal.sigwait([signal.SIGUSR1])
    signal.pthread_kill(threading.get_ident(), signal.SIGTERM)

signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
threading.Thread(target=signal_this_thread, daemon=True).start()
shop.main()
`)
	harness.AwaitLog(t, program, "rollcall:in service")
	p.stop(program, syscall.SIGUSR1)
}
