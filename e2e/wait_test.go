package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// envoyAt starts an Envoy that follows the i-th server alone, and does not retry requests.
func (p *serverPair) envoyAt(i int) (h *harness, pid int) {
	p.t.Helper()
	at := mustFunc(localfleet.FreeAddresses())(p.t)
	at.HTTP, at.XDS, at.Gossip = p.at[i].HTTP, p.at[i].XDS, p.at[i].Gossip
	h = newHarnessAt(p.t, at)
	return h, childOf(p.t, h.envoy(envoy.GRPC, "--no-retries").PID())
}

// waited is the answer to a write that waits.
type waited struct {
	Acked  bool
	Behind []string
	took   time.Duration
}

// wait changes the override for u at the first server, and waits until that is acknowledged.
func (p *serverPair) wait(u *localfleet.Upstream, state, timeout string) (w waited) {
	p.t.Helper()
	began := time.Now()
	path := fmt.Sprintf("/edsservice/%s/hosts/%s?wait=acked&timeout=%s", p.Service, local(u.Port), timeout)
	body := mustFunc(p.api[0].Expect(testContext(p.t, waitTimeout), http.StatusOK, http.MethodPatch, path, `{"state":`+state+`}`))(p.t)
	w.took = time.Since(began)
	must(p.t, 0, json.Unmarshal([]byte(body), &w))
	return w
}

// A process that is stopped after the answer loses no request: no Envoy has it any more, whichever
// server that follows.
func TestAcknowledgedDrainHasReachedTheEnvoysOfAllServers(t *testing.T) {
	t.Parallel()
	p := newServerPair(t)
	a, b := p.upstream(), p.upstream()
	one, _ := p.envoyAt(0)
	two, pid := p.envoyAt(1)
	one.awaitUpstreams(a, b)
	two.awaitUpstreams(a, b)

	var took []time.Duration
	for range 30 {
		w := p.wait(a, `"drain"`, "10s")
		for _, h := range []*harness{one, two} {
			if ports := mustFunc(h.Admin.HostPorts(testContext(t, waitTimeout), localfleet.Backend))(t); !w.Acked || slices.Contains(ports, a.Port) {
				t.Fatalf("the answer is %+v, and an Envoy has the ports %v, with %d", w, ports, a.Port)
			}
		}
		took = append(took, w.took)
		if w := p.wait(a, "null", "10s"); !w.Acked {
			t.Fatalf("the way back: %+v", w)
		}
	}
	slices.Sort(took)
	t.Logf("an acknowledged drain takes %v, the slowest of %d %v", took[len(took)/2], len(took), took[len(took)-1])

	must(t, 0, syscall.Kill(pid, syscall.SIGSTOP))
	w := p.wait(a, `"drain"`, "1s")
	if w.Acked || len(w.Behind) != 1 || w.took < time.Second {
		t.Errorf("with an Envoy that is stopped the answer is %+v", w)
	}
	must(t, 0, syscall.Kill(pid, syscall.SIGCONT))
	if w := p.wait(a, `"drain"`, "10s"); !w.Acked {
		t.Errorf("once it runs again: %+v", w)
	}

	must(t, 0, p.eds[1].Signal(syscall.SIGSTOP))
	w = p.wait(b, `"drain"`, "1s")
	if w.Acked || !strings.Contains(strings.Join(w.Behind, "\n"), p.at[1].Gossip+": ") { // no answer, or that gossip misses it
		t.Errorf("with a server that is stopped the answer is %+v", w)
	}
	must(t, 0, syscall.Kill(p.eds[1].PID(), syscall.SIGCONT))
}

// A program that drops its requests when it is stopped, and takes 200 ms for each.
const slowServer = `
import http.server, sys, time
class H(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        time.sleep(0.2)
        self.send_response(200)
        self.send_header("Content-Length", str(len(sys.argv[2])))
        self.end_headers()
        self.wfile.write(sys.argv[2].encode())
    def log_message(self, *args): pass
class S(http.server.ThreadingHTTPServer):
    request_queue_size = 128
S(("127.0.0.1", int(sys.argv[1])), H).serve_forever()
`

// The line on the page for operators stops such a program without losing a request.
func TestScriptStopsAProgramWithoutLosingARequest(t *testing.T) {
	t.Parallel()
	documented := codeBlockWith(t, operationsPage, "bash", " --wait --linger ")
	h := newHarness(t)
	h.eds()
	h.envoy(envoy.GRPC, "--no-retries")
	stays := h.upstream()
	port, id := mustFunc(localfleet.FreePort())(t), uuid.NewString()
	program := exec.CommandContext(t.Context(), "python3", "-c", slowServer, strconv.Itoa(port), id)
	must(t, 0, program.Start())
	ended := make(chan error, 1)
	go func() { ended <- program.Wait() }()
	t.Cleanup(func() { _ = program.Process.Kill() })
	h.eventually("the program answers", func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", local(port))
		if err == nil {
			err = conn.Close()
		}
		return err
	})
	h.requestService(http.StatusCreated, http.MethodPost, localfleet.HostList(port))
	h.awaitUpstreams(stays, &localfleet.Upstream{ID: id})

	load := h.load()
	if _, err := load.First(testContext(t, waitTimeout), func(a localfleet.Answer) bool { return a.ID() == id }); err != nil {
		t.Fatal(err)
	}
	line := strings.NewReplacer("myservice 10.0.0.7:8081", h.Service+" "+local(port),
		"systemctl stop myservice", fmt.Sprintf("kill -9 %d", program.Process.Pid)).Replace(documented)
	script := exec.CommandContext(testContext(t, waitTimeout), "bash", "-c", line)
	script.Env = append(os.Environ(), "PATH="+filepath.Dir(binary)+":"+os.Getenv("PATH"), "ROLLCALL_SERVER="+h.Addresses.HTTP)
	if out, err := script.CombinedOutput(); err != nil {
		t.Fatalf("%s%v: %s", line, err, out)
	}
	select {
	case <-ended:
	case <-time.After(waitTimeout):
		t.Fatal("the program was not stopped")
	}
	h.assertNoFailures(load)
}

// While the EDS servers are upgraded, one of an earlier version cannot say what its Envoys have.
func TestWaitNamesAServerOfAnEarlierVersion(t *testing.T) {
	old := mustFunc(older())(t)
	t.Parallel()
	h := newHarness(t)
	h.eds()
	u, at := h.upstream(), mustFunc(localfleet.FreeAddresses())(t)
	h.Binary = old
	mustFunc(h.StartEDSAt(at, "--join", h.Addresses.Gossip))(t)
	h.eventually("the servers meet", func(ctx context.Context) error {
		body, err := h.API.Expect(ctx, http.StatusOK, http.MethodGet, "/members", "")
		if err == nil && !strings.Contains(body, at.Gossip) {
			err = fmt.Errorf("the members are %s", body)
		}
		return err
	})
	p := &serverPair{harness: h, api: [2]*localfleet.API{h.API}}
	w := p.wait(u, `"drain"`, "1s")
	if w.Acked || len(w.Behind) != 1 || !strings.HasSuffix(w.Behind[0], at.Gossip+": no answer: it cannot be reached, or runs an earlier version") {
		t.Errorf("the answer is %+v", w)
	}
}
