package registration

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// registering is a fleet of n programs that register themselves by requests, behind an Envoy that hides no failure.
func registering(t *testing.T, by string, n int) *scenarios.Fleet {
	t.Helper()
	f := harness.NewFaultFleet(t, "grpc", 0)
	f.SelfRegistration = by
	must.NoError(t, f.Fill(harness.Context(t), n))
	return f
}

// It runs beside no other test, whose requests would have to be answered first.
func TestProgramIsServedAsSoonAsItRegisters(t *testing.T) {
	harness.Alone(t)
	f := harness.NewFaultFleet(t, "grpc", 2)
	u := must.Get(scenarios.StartProgram(harness.Context(t), f.Fleet, harness.FreePort(t)))(t)
	t.Cleanup(u.Kill)
	var took []time.Duration
	for range 15 {
		d, err := scenarios.MeasureRegistration(harness.Context(t), f.Fleet, u)
		took = append(took, must.Get(d, err)(t))
	}
	slices.Sort(took)
	harness.AssertMaxDuration(t, "PUT → first request, of most", 10*20*time.Millisecond, took[:len(took)/2+1])
}

func TestProgramThatRegisteredItselfGetsNoRequestAfterItsDeath(t *testing.T) {
	harness.Alone(t)
	const interval = time.Second // of checks, which the EDS servers make in turns
	for name, tt := range map[string]struct {
		by   string
		pair bool // there is another EDS server
		most time.Duration
	}{
		"held":                          {scenarios.Held, false, 10 * 50 * time.Millisecond},
		"renewed":                       {scenarios.Renewed, false, 10 * (interval + 50*time.Millisecond)},
		"renewed, with two EDS servers": {scenarios.Renewed, true, 10 * (interval + 50*time.Millisecond)},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			f := registering(t, tt.by, 5)
			if tt.pair {
				second := harness.FreeAddresses(t)
				must.Get(f.StartEDSAt(second, "--join", f.Addresses.Gossip))(t)
				harness.Eventually(t, localfleet.NewAPI(second.HTTP).Ready)
			}
			var took []time.Duration
			for range 10 {
				d, err := f.Kill(harness.Context(t), 1)
				took = append(took, must.Get(d, err)(t))
				must.NoError(t, f.Fill(harness.Context(t), 5))
			}
			harness.AssertMaxDuration(t, "kill -9 → last failed request", tt.most, took)
		})
	}
}

func TestRollingRestartOfProgramsThatRegisterThemselvesLosesNoRequest(t *testing.T) {
	harness.Parallel(t)
	for _, by := range []string{scenarios.Held, scenarios.Renewed} {
		t.Run(by, func(t *testing.T) {
			harness.Parallel(t)
			f := registering(t, by, 5)
			loads := scenarios.StartLoads(harness.ContextFor(t, 3*time.Minute), 500, f.Addresses.Listener)
			gone, err := f.RollingRestart(harness.ContextFor(t, 2*harness.Timeout))
			harness.AssertMaxDuration(t, "SIGTERM → gone", 10*time.Second, must.Get(gone, err)(t))
			harness.AssertNoneLost(t, loads)
		})
	}
}

func TestRestartOfAnEDSServerLosesNoProgramThatRegisteredItself(t *testing.T) {
	harness.Parallel(t)
	for name, r := range map[string]scenarios.RegistrationRecovery{
		"with its disk":                          {},
		"without its disk beside another server": {LoseData: true, Pair: true},
		"without its disk alone":                 {LoseData: true, ReregisterAfter: 12 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			r.Programs = 1000
			changes, left, err := r.Run(harness.ContextFor(t, 3*harness.Timeout), harness.New(t).Local)
			if must.NoError(t, err); changes > 0 || left != r.Programs {
				t.Errorf("the endpoints of Envoy have changed %d times, and %d of %d are left", changes, left, r.Programs)
			}
		})
	}
}

// 10,000 programs that come once a minute send 2,000 requests in 12 s, in which they may take 5 % of a core.
func TestRenewalsTakeLittleProcessorTime(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	eds := h.AddEDS("--http-rate", "0")
	used, took, err := scenarios.Renewals{Service: h.Service, Programs: 500, Requests: 2000, Rate: 1_000_000}.Run(harness.ContextFor(t, 3*harness.Timeout), h.API, eds)
	must.NoError(t, err)
	t.Logf("2000 renewals: %s of processor time in %s", used, took)
	if most := 10 * 12 * time.Second / 20; used > most {
		t.Errorf("2000 renewals take %s of processor time, want at most %s", used, most)
	}
}

// writeTokenFile makes a file for --http-tokens with one token, which it returns, too.
func writeTokenFile(h *harness.Fleet, role, name string) (file, token string) {
	h.T.Helper()
	var line bytes.Buffer
	keygen := exec.CommandContext(h.T.Context(), h.Binary, "keygen", "token", "--role", role, "--name", name)
	keygen.Stderr = &line
	out := must.Get(keygen.Output())(h.T)
	file = filepath.Join(h.T.TempDir(), "tokens")
	must.NoError(h.T, os.WriteFile(file, line.Bytes(), 0o600))
	return file, strings.TrimSpace(string(out))
}

func TestUnauthenticatedRegistrationsDoNotGrowTheServersMemory(t *testing.T) {
	harness.Parallel(t)
	for name, locked := range map[string]bool{"that wants a token": true, "that every program of its machine may use": false} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			debug := localfleet.LoopbackAddr(harness.FreePort(t))
			args := []string{"--debug", debug, "--http-rate", "0"}
			if locked {
				tokens, _ := writeTokenFile(h, "operator", "alice")
				args = append(args, "--http-tokens", tokens)
			}
			must.Get(h.StartEDS(args...))(t)
			h.Eventually("the server runs", h.API.Ready)
			must.NoError(t, scenarios.SendUnauthorized(harness.Context(t), h.Addresses.HTTP, 200, 5)) // what is made once
			before := must.Get(scenarios.HeapBytes(harness.Context(t), debug))(t)
			must.NoError(t, scenarios.SendUnauthorized(harness.ContextFor(t, 2*harness.Timeout), h.Addresses.HTTP, 200, 100))
			after := must.Get(scenarios.HeapBytes(harness.Context(t), debug))(t)
			t.Logf("the heap went from %d to %d KB", before>>10, after>>10)
			if after > before+2<<20 {
				t.Errorf("strangers have left %d KB", (after-before)>>10)
			}
		})
	}
}

func TestCommandsNameAProgramUntilItsHealthCheckPasses(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	var ready atomic.Bool
	program := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !ready.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer program.Close()
	addr := program.Listener.Addr().String()
	note := "shop " + addr + " will not be registered until its health check passes during a PUT"
	for _, passes := range []bool{false, true} {
		ready.Store(passes)
		h.Request(http.StatusOK, http.MethodPut, "/register/shop/"+addr, `{"health":"/healthz?key=secret"}`)
		for _, command := range []string{"status", "hosts shop", "why shop " + addr} {
			_, out := harness.Rollcall(t, append(strings.Fields(command), "--server", "http://"+h.Addresses.HTTP)...)
			_, failure, named := strings.Cut(strings.Join(strings.Fields(out), " "), note) // lines end anywhere
			if named == passes || (named && !strings.Contains(failure, "/healthz answers 503")) {
				t.Errorf("its check passes: %t, and rollcall %s says:\n%s", passes, command, out)
			}
		}
	}
}
