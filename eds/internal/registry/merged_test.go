package registry

import (
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

const mergedAndRegistered = "a b join\nall good\nmanual a\n"

func TestManuallyAddedAddressIsWithdrawnWhenTheProcessRegisteredThereExits(t *testing.T) {
	for name, lines := range map[string]string{
		"a stop, and then another application": `
			1s a draining
			want served b
			2s a left
			want served b
			3s port a dead
			want served b
			want a left
			4s port a good
			want served a b
			want a unprobed
			5s port a silent
			want served a b
			6s port a dead
			want served b`,
		"a stop, and a power-off before the first check": `
			1s a left
			2s port a late
			want served b
			4s port a silent
			want served b
			1m port a good
			want served a b`,
		"an open port does not end a drain": `
			1s a draining and port a good
			want served b
			2s a lost
			want served a b`,
		"a kill, and then a restart": `
			1s a dead
			want served b
			2s port a dead and a lost
			want served b
			3s a2 join
			want served a b`,
		"an application that exits under its registrar": `
			a behalf
			1s a unhealthy and port a dead
			want served b`,
		"timeouts and failed checks": `
			keep a
			1s a failing
			port a good
			want a unhealthy
			2s a hanging
			3s a silent and port a silent
			4s a lost
			1h`,
		"a firewall that rejects this server": `
			keep a
			1s a contradicted and port a dead
			2s a refused`,
		"another process answers at once": `
			keep a
			1s a replaced`,
		"a forgotten member": `
			1s a left and port a dead
			1h a forgotten
			want served b
			2h port a good
			want served a b
			3h port a dead
			want served b`,
		"a machine that returns late without the application": `
			1s a silent
			9s a lost
			1h a forgotten
			2h a dead and port a dead
			want served b`,
		"a member of another service": `
			manual c
			c of other
			1s c left and port c dead
			want served a-c`,
		"force": `
			force at a
			1s a draining
			want served a b
			2s a left and port a dead
			want served b`,
		"a pin": `
			pin a
			keep a
			1s a draining
			2s a left and port a dead`,
	} {
		t.Run(name, func(t *testing.T) { play(t, mergedAndRegistered+lines) })
	}
}

func TestManuallyAddedAddressIsProbedOnlyAfterTheProcessRegisteredThereExits(t *testing.T) {
	for lines, want := range map[string][]PortCheck{
		"manual c":            nil,
		"1s a draining":       nil,
		"1s b dead":           nil,
		"1s a dead and pin a": nil,
		"1s a dead":           {{Addr: addrOf("a")}},
		"1s a left":           {{Addr: addrOf("a"), NotBefore: epoch.Add(time.Second + exitGracePeriod)}},
	} {
		svc, _ := play(t, mergedAndRegistered+lines).snap.Find("s")
		if !slices.Equal(svc.PortChecks, want) {
			t.Errorf("after %q, the checks are %v, want %v", lines, svc.PortChecks, want)
		}
	}
}

// The member is dropped once another member takes the address, or the list is revoked or becomes a pin.
func TestDepartedMemberIsRememberedWhileAManuallyAddedEndpointHasItsAddress(t *testing.T) {
	const forgotten = mergedAndRegistered + "1s a left and port a dead\n1h a forgotten\n"
	for line, want := range map[string]bool{
		"2h":             true,
		"2h port a good": true,
		"2h a2 join":     false,
		"2h unpin":       false,
		"2h pin a":       false,
	} {
		s := play(t, forgotten+line)
		if _, isKept := s.snap.Member(s.members["a"].ID); isKept != want {
			t.Errorf("after %q, the member is kept: %t, want %t", line, isKept, want)
		}
	}
}

// The address of a container that has exited may time out instead of refusing connections.
func TestManuallyAddedAddressIsWithdrawnWithoutAProbeIfItsApplicationHasExited(t *testing.T) {
	for _, isWatched := range []bool{false, true} {
		m := &fleet.Member{
			Liveness:   fleet.Dead,
			Since:      epoch.Add(time.Second),
			Registered: fleet.Registered{By: "alice", Refused: true, Watched: isWatched},
		}
		manual := manualCandidate(epoch, &override.Endpoint{}, nil)
		if got := mergeStateOf(manual, memberCandidate(m, probe.KeyOf(m), probe.Evidence{})); got != mergeWithdrawn {
			t.Errorf("with an agent: %t, the state is %d, want withdrawn", isWatched, got)
		}
	}
}
