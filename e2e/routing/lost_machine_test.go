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

// onOldKernel is a script that runs rollcall under a seccomp filter, which Envoy inherits. The filter answers
// setsockopt(_, IPPROTO_TCP, TCP_RTO_MAX_MS) as Linux did before 6.15. The verbs are setsockopt's number and the binary.
const onOldKernel = `#!/usr/bin/env python3
import ctypes, errno, os, struct, sys

LOAD, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
SYSCALL, SECOND_ARGUMENT, THIRD_ARGUMENT = 0, 24, 32
FAIL, ALLOW = 0x50000, 0x7FFF0000
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, MODE_FILTER = 22, 38, 2
steps = [
    (LOAD, 0, 0, SYSCALL), (JUMP_IF_EQUAL, 0, 5, %d),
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

func TestEnvoyServesOnAKernelWithoutTheRetransmitCap(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.EnvoyRunner = filepath.Join(h.Dir, "rollcall-on-old-kernel")
	must.NoError(t, harness.WriteScript(h.EnvoyRunner, fmt.Appendf(nil, onOldKernel, unix.SYS_SETSOCKOPT, harness.Binary)))
	h.AddEDS()
	u := h.AddUpstream()
	h.AddDynamicEnvoy(envoy.DeltaADS)
	h.AwaitProxied(h.Service, "/", http.StatusOK, u.ID)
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
