package consulapi

import (
	"net/netip"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestTTLRunsOutAFullTTLAfterARestartedServerHearsFromTheMachine(t *testing.T) {
	withFixture(t, func(before *fixture) {
		before.put(one, "service/register", withTTL)
		sleep(time.Second)
		r := startFixture(before.T, uuid.UUID{9}, before.disk)
		sleep(time.Minute)
		for range 10 {
			r.expireTTLs(r.opts.LocalAddr, time.Now())
			sleep(time.Second)
		}
		r.wantStatus(webCheck, passing)
		sleep(time.Second)
		r.expireTTLs(r.opts.LocalAddr, time.Now())
		r.wantStatus(webCheck, critical)
	})
}

func TestTTLIsAdoptedOnlyFromAServerThatIsKnownToHaveStopped(t *testing.T) {
	receiver := &fleet.Member{ID: uuid.UUID{2}, Liveness: fleet.Alive}
	for state, want := range map[roster.State]bool{
		roster.Active: false, roster.Lost: false, roster.Left: true, roster.Replaced: true, roster.Revoked: true,
	} {
		var reg regstore.Registration
		reg.Stamp.Server = receiver.ID
		if got := lacksReceiver(reg, uuid.UUID{1}, roster.List{{Member: receiver, State: state}}); got != want {
			t.Errorf("the receiver is %s: got %t, want %t", state, got, want)
		}
	}
}

// The application has renewed at a second server in between, which this server cannot see.
func TestCountdownStartsAgainWhenASecondServerStops(t *testing.T) {
	table := ttlTable{machines: make(map[netip.Addr]*machineTTLs)}
	machine, start := netip.MustParseAddr("10.0.0.7"), time.Unix(1000, 0)
	hasExpired := func(seconds time.Duration) bool {
		return len(table.recordContact(machine, start.Add(seconds*time.Second), func(time.Time) registry.Knowledge { return registry.Knowledge{} })) > 0
	}
	table.adopt(machine, "web", 10*time.Second, uuid.UUID{2})
	hasExpired(0)
	hasExpired(8)
	table.adopt(machine, "web", 10*time.Second, uuid.UUID{3})
	if hasExpired(12) || hasExpired(20) {
		t.Fatal("the TTL has expired although it was renewed until the second server stopped")
	}
	table.adopt(machine, "web", 10*time.Second, uuid.UUID{3})
	if !hasExpired(23) {
		t.Error("the TTL has not expired")
	}
}
