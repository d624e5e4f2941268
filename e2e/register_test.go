package e2e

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

	"github.com/rollcall-fleet/rollcall/e2e/faults"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// registering is a fleet of n programs that register themselves by requests, behind an Envoy that hides no failure.
func registering(t *testing.T, by string, n int) *faults.Fleet {
	t.Helper()
	f := fleet(t, "grpc", 0)
	f.SelfRegistration = by
	must(t, 0, f.Fill(testContext(t, waitTimeout), n))
	return f
}

// It runs beside no other test, whose requests would have to be answered first.
func TestProgramIsServedAsSoonAsItRegisters(t *testing.T) {
	f := fleetAlone(t, "grpc", 2)
	u := mustFunc(faults.StartProgram(testContext(t, waitTimeout), f.Fleet, mustFunc(localfleet.FreePort())(t)))(t)
	t.Cleanup(u.Kill)
	var took []time.Duration
	for range 15 {
		d, err := faults.MeasureRegistration(testContext(t, waitTimeout), f.Fleet, u)
		took = append(took, must(t, d, err))
	}
	slices.Sort(took)
	assertMaxDuration(t, "PUT → first request, of most", 10*20*time.Millisecond, took[:len(took)/2+1])
}

func TestProgramThatRegisteredItselfGetsNoRequestAfterItsDeath(t *testing.T) {
	const interval = time.Second // of checks, which the EDS servers make in turns
	for name, tt := range map[string]struct {
		by   string
		pair bool // there is another EDS server
		most time.Duration
	}{
		"held":                          {faults.Held, false, 10 * 50 * time.Millisecond},
		"renewed":                       {faults.Renewed, false, 10 * (interval + 50*time.Millisecond)},
		"renewed, with two EDS servers": {faults.Renewed, true, 10 * (interval + 50*time.Millisecond)},
	} {
		t.Run(name, func(t *testing.T) {
			f := registering(t, tt.by, 5)
			if tt.pair {
				second := mustFunc(localfleet.FreeAddresses())(t)
				mustFunc(f.StartEDSAt(second, "--join", f.Addresses.Gossip))(t)
				must(t, 0, localfleet.Eventually(testContext(t, waitTimeout), localfleet.NewAPI(second.HTTP).Ready))
			}
			var took []time.Duration
			for range 10 {
				d, err := f.Kill(testContext(t, waitTimeout), 1)
				took = append(took, must(t, d, err))
				must(t, 0, f.Fill(testContext(t, waitTimeout), 5))
			}
			assertMaxDuration(t, "kill -9 → last failed request", tt.most, took)
		})
	}
}

func TestRollingRestartOfProgramsThatRegisterThemselvesLosesNoRequest(t *testing.T) {
	for _, by := range []string{faults.Held, faults.Renewed} {
		t.Run(by, func(t *testing.T) {
			f := registering(t, by, 5)
			loads := faults.StartLoads(testContext(t, 3*time.Minute), 500, f.Addresses.Listener)
			gone, err := f.RollingRestart(testContext(t, 2*waitTimeout))
			assertMaxDuration(t, "SIGTERM → gone", 10*time.Second, must(t, gone, err))
			assertNoneLost(t, loads)
		})
	}
}

func TestRestartOfAnEDSServerLosesNoProgramThatRegisteredItself(t *testing.T) {
	t.Parallel()
	for name, r := range map[string]faults.RegistrationRecovery{
		"with its disk":                          {},
		"without its disk beside another server": {LoseData: true, Pair: true},
		"without its disk alone":                 {LoseData: true, ReregisterAfter: 12 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r.Programs = 1000
			changes, left, err := r.Run(testContext(t, 3*waitTimeout), newHarness(t).Fleet)
			if must(t, 0, err); changes > 0 || left != r.Programs {
				t.Errorf("the endpoints of Envoy have changed %d times, and %d of %d are left", changes, left, r.Programs)
			}
		})
	}
}

// 10,000 programs that come once a minute send 2,000 requests in 12 s, in which they may take 5 % of a core.
func TestRenewalsTakeLittleProcessorTime(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	eds := h.eds("--http-rate", "0")
	used, took, err := faults.Renewals{Service: h.Service, Programs: 500, Requests: 2000, Rate: 1_000_000}.Run(testContext(t, 3*waitTimeout), h.API, eds)
	must(t, 0, err)
	t.Logf("2000 renewals: %s of processor time in %s", used, took)
	if most := 10 * 12 * time.Second / 20; used > most {
		t.Errorf("2000 renewals take %s of processor time, want at most %s", used, most)
	}
}

// token makes a file for --http-tokens with one token, which it returns, too.
func (h *harness) token(role, name string) (file, token string) {
	h.t.Helper()
	var line bytes.Buffer
	keygen := exec.CommandContext(h.t.Context(), h.Binary, "keygen", "token", "--role", role, "--name", name)
	keygen.Stderr = &line
	out := mustFunc(keygen.Output())(h.t)
	file = filepath.Join(h.t.TempDir(), "tokens")
	must(h.t, 0, os.WriteFile(file, line.Bytes(), 0o600))
	return file, strings.TrimSpace(string(out))
}

func TestStrangersLeaveNothingInTheMemoryOfAnEDSServer(t *testing.T) {
	t.Parallel()
	for name, locked := range map[string]bool{"that wants a token": true, "that every program of its machine may use": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			debug := localfleet.LoopbackAddr(mustFunc(localfleet.FreePort())(t))
			args := []string{"--debug", debug, "--http-rate", "0"}
			if locked {
				tokens, _ := h.token("operator", "alice")
				args = append(args, "--http-tokens", tokens)
			}
			mustFunc(h.StartEDS(args...))(t)
			h.eventually("the server runs", h.API.Ready)
			must(t, 0, faults.SendUnauthorized(testContext(t, waitTimeout), h.Addresses.HTTP, 200, 5)) // what is made once
			before := mustFunc(faults.HeapBytes(testContext(t, waitTimeout), debug))(t)
			must(t, 0, faults.SendUnauthorized(testContext(t, 2*waitTimeout), h.Addresses.HTTP, 200, 100))
			after := mustFunc(faults.HeapBytes(testContext(t, waitTimeout), debug))(t)
			t.Logf("the heap went from %d to %d KB", before>>10, after>>10)
			if after > before+2<<20 {
				t.Errorf("strangers have left %d KB", (after-before)>>10)
			}
		})
	}
}

func TestCommandsNameAProgramUntilItsHealthCheckPasses(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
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
		h.request(http.StatusOK, http.MethodPut, "/register/shop/"+addr, `{"health":"/healthz?key=secret"}`)
		for _, command := range []string{"status", "hosts shop", "why shop " + addr} {
			_, out := rollcall(t, append(strings.Fields(command), "--server", "http://"+h.Addresses.HTTP)...)
			_, failure, named := strings.Cut(strings.Join(strings.Fields(out), " "), note) // lines end anywhere
			if named == passes || (named && !strings.Contains(failure, "/healthz answers 503")) {
				t.Errorf("its check passes: %t, and rollcall %s says:\n%s", passes, command, out)
			}
		}
	}
}
