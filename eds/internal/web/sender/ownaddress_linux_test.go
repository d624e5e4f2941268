package sender

import (
	"net/netip"
	"os/exec"
	"runtime"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestEveryAddressOfTheMachineCountsAsItsOwn(t *testing.T) {
	prereq.NetworkNamespaces(t)
	runtime.LockOSThread() // The thread stays locked, so it exits with the test and takes its namespace along.
	if err := syscall.Unshare(syscall.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	const setup = `ip link set lo up; ip link add v0 type veth peer name v1; ip link set v0 up; ip link set v1 up
		ip addr add 10.0.0.5/24 dev v0; ip addr add 10.0.0.7/24 dev v0`
	if out, err := exec.CommandContext(t.Context(), "sh", "-ec", setup).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, tt := range []struct {
		from, addr string
		allowed    bool
	}{
		{"127.0.0.1", "10.0.0.7:9000", true},
		{"10.0.0.5", "10.0.0.7:9000", true},
		{"127.0.0.1", "10.0.0.8:9000", false},
		{"127.0.0.1", "10.0.0.255:9000", false},
		{"10.0.0.8", "10.0.0.7:9000", false},
	} {
		err := CheckAddress(netip.MustParseAddr(tt.from), netip.MustParseAddrPort(tt.addr), nil)
		if (err == nil) != tt.allowed {
			t.Errorf("%s registers %s: error %v, want allowed %t", tt.from, tt.addr, err, tt.allowed)
		}
	}
}
