package harness

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// FreePort returns a port that no other test uses.
func FreePort(t *testing.T) int {
	t.Helper()
	return must.Get(freeport.Get())(t)
}

// FreeAddresses returns loopback addresses that no other test uses, for one EDS server and one Envoy.
func FreeAddresses(t *testing.T) localfleet.Addresses {
	t.Helper()
	return must.Get(freeport.Addresses())(t)
}

// AcquireDefaultPorts waits until no other test uses rollcall's default ports, and requires that no other process does.
func AcquireDefaultPorts(t *testing.T) localfleet.Addresses {
	t.Helper()
	Acquire(t, "default-ports")
	a := localfleet.DefaultAddresses()
	err := a.CheckFree()
	for end := time.Now().Add(Timeout); err != nil && time.Now().Before(end); err = a.CheckFree() {
		time.Sleep(50 * time.Millisecond) // This paces the poll while an earlier test's Envoy exits.
	}
	if err != nil {
		prereq.Missing(t, "this test needs rollcall's default ports; stop the process that uses them: %v", err)
	}
	return a
}
