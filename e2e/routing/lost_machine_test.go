package routing

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const retransmitCap = "TCP_RTO_MAX_MS"

// requireRetransmitCap skips the test even in a full run, because no package can supply a newer kernel. It does not use
// rollcall's own probe, so that a broken probe cannot skip its tests.
func requireRetransmitCap(t *testing.T) {
	t.Helper()
	if _, err := os.Stat("/proc/sys/net/ipv4/tcp_rto_max_ms"); err != nil {
		t.Skipf("%s needs Linux 6.15: %v", retransmitCap, err)
	}
}

// oldKernelScript runs rollcall under a seccomp filter, which Envoy inherits. The filter answers
// setsockopt(_, IPPROTO_TCP, TCP_RTO_MAX_MS) as Linux did before 6.15. onOldKernel fills in the verbs.
const oldKernelScript = `#!/usr/bin/env python3
import ctypes, errno, os, struct, sys

LOAD, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
SYSCALL, SECOND_ARGUMENT, THIRD_ARGUMENT = 0, 24, 32
FAIL, ALLOW = 0x50000, 0x7FFF0000
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, MODE_FILTER = 22, 38, 2
steps = [
    (LOAD, 0, 0, SYSCALL), (JUMP_IF_EQUAL, 0, 1, %d), (RETURN, 0, 0, %d),
    (JUMP_IF_EQUAL, 0, 5, %d),
    (LOAD, 0, 0, SECOND_ARGUMENT), (JUMP_IF_EQUAL, 0, 3, 6),
    (LOAD, 0, 0, THIRD_ARGUMENT), (JUMP_IF_EQUAL, 0, 1, 44),
    (RETURN, 0, 0, FAIL | errno.ENOPROTOOPT),
    (RETURN, 0, 0, ALLOW),
]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
prctl = ctypes.CDLL(None).prctl
assert prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0
assert prctl(PR_SET_SECCOMP, MODE_FILTER, struct.pack("HP", len(steps), ctypes.addressof(code))) == 0
binary = %q
os.execv(binary, [binary, *sys.argv[1:]])
`

// onOldKernel returns oldKernelScript for a binary. onGetfd is the filter's action for the system call pidfd_getfd.
func onOldKernel(binary string, onGetfd uint32) []byte {
	return fmt.Appendf(nil, oldKernelScript, unix.SYS_PIDFD_GETFD, onGetfd, unix.SYS_SETSOCKOPT, binary)
}

// useOldKernel applies onOldKernel to the Envoys that the fleet starts from now on.
func useOldKernel(h *harness.Fleet, onGetfd uint32) {
	h.EnvoyRunner = filepath.Join(h.Dir, "rollcall-on-old-kernel")
	must.NoError(h.T, harness.WriteScript(h.EnvoyRunner, onOldKernel(h.Binary, onGetfd)))
}

func TestEnvoyServesIfAFilterDeniesAccessToItsSockets(t *testing.T) {
	harness.Parallel(t)
	for name, action := range map[string]uint32{
		"error": unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM),
		"kill":  unix.SECCOMP_RET_KILL_PROCESS,
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			assertEnvoyServesDespite(t, action)
		})
	}
}

func TestReleaseEnvoyServesIfAFilterMakesTheTrialCallHang(t *testing.T) {
	harness.Parallel(t)
	assertEnvoyServesDespite(t, unix.SECCOMP_RET_KILL_THREAD)
}

func assertEnvoyServesDespite(t *testing.T, onGetfd uint32) {
	const warning = "allow the system call pidfd_getfd"
	h := harness.New(t)
	h.AddEDS()
	u := h.AddUpstream()
	h.Binary = harness.WrapBinary(t, h.Binary, fmt.Sprintf(`cd %q; ulimit -c "$(ulimit -Hc)"`, h.Dir))
	useOldKernel(h, onGetfd)
	proxy := h.AddDynamicEnvoy(envoy.DeltaADS)
	harness.AwaitLog(t, proxy, warning)
	h.AwaitProxied(h.Service, "/", http.StatusOK, u.ID+"\n")
	must.NoError(t, proxy.Stop(harness.Context(t)))
	if log := proxy.Log(); strings.Count(log, warning) != 1 || strings.Contains(log, "core dumped") {
		t.Errorf("want one warning and no core dump:\n%s", log)
	}
}

func TestEnvoyServesOnAKernelWithoutTheRetransmitCap(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	useOldKernel(h, unix.SECCOMP_RET_ALLOW)
	h.AddEDS()
	u := h.AddUpstream()
	h.AddDynamicEnvoy(envoy.DeltaADS)
	h.AwaitProxied(h.Service, "/", http.StatusOK, u.ID+"\n")
	if hasRetransmitCap(t, localfleet.NewAPI(h.Addresses.Admin)) {
		t.Errorf("Envoy's configuration has %s", retransmitCap)
	}
}

func TestRetransmitCapIsLeftOutWithFewerRetries(t *testing.T) {
	harness.Parallel(t)
	requireRetransmitCap(t)
	h, network := newHarnessInNetwork(t, 1)
	h.AddEDS()
	for retries, want := range map[string]bool{"15": true, "14": false} {
		must.NoError(t, network.Within(0, func() error {
			return os.WriteFile("/proc/sys/net/ipv4/tcp_retries2", []byte(retries), 0o600)
		}))
		p := h.AddDynamicEnvoy(envoy.DeltaADS)
		if got := hasRetransmitCap(t, localfleet.NewAPIVia(h.Addresses.Admin, network.Dialer(0))); got != want {
			t.Errorf("with %s retries, Envoy has %s: %t", retries, retransmitCap, got)
		}
		must.NoError(t, p.Stop(harness.Context(t)))
	}
}

func TestSavedBootstrapHasNoRetransmitCap(t *testing.T) {
	harness.Parallel(t)
	if code, out := harness.Rollcall(t, "envoy", "bootstrap", "--dynamic"); code != 0 || strings.Contains(out, retransmitCap) {
		t.Errorf("exit code %d, output:\n%s", code, out)
	}
}

func hasRetransmitCap(t *testing.T, admin *localfleet.API) bool {
	t.Helper()
	dump := must.Get(admin.Expect(harness.Context(t), http.StatusOK, http.MethodGet, "/config_dump", ""))(t)
	return strings.Contains(dump, retransmitCap)
}
