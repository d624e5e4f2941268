package joinserver

import (
	"testing"
	"time"
)

func TestRegistrationAtAServerThatMissedTheRotationIsFromTheRevokedMachine(t *testing.T) {
	m := machineAt("web-1", 24*time.Hour, lockedOutAnHourAgo)
	lag := newKeyLag(ago(10*time.Minute), newRoster(nil))
	lag.apply(ago(5*time.Minute), newRoster([]Machine{m})) // The server learns of the rotation.
	roster := lag.apply(rosterNow, newRoster([]Machine{m}))
	for name, tt := range map[string]struct {
		started time.Time
		want    bool
	}{
		"at another server, before this one started": {ago(11 * time.Minute), false},
		"before the server knew of the rotation":     {ago(6 * time.Minute), true},
		"before it had loaded the new key":           {ago(5*time.Minute - time.Second), true},
		"with the new key":                           {ago(4 * time.Minute), false},
	} {
		reg := Registration{By: m.Address.String(), Endpoint: m.Address, Started: tt.started}
		if got := roster.IsFromRevoked(rosterNow, reg); got != tt.want {
			t.Errorf("a registration made %s is from the revoked machine: %t", name, got)
		}
	}
}

func TestRestartDoesNotAttributeTheRegistrationsOfANewMachineToALockedOutOne(t *testing.T) {
	revoked, successor := machineAt("web-1", 24*time.Hour, lockedOutAnHourAgo), machineAt("web-2", 30*time.Minute)
	saved := newRoster([]Machine{revoked, successor})
	restartedAt := ago(10 * time.Minute)
	roster := newKeyLag(restartedAt, saved).apply(restartedAt, saved)
	reg := Registration{
		By:        successor.Address.String(),
		Endpoint:  successor.Address,
		Started:   restartedAt.Add(time.Second),
		Abandoned: true,
	}
	if roster.IsFromRevoked(rosterNow, reg) {
		t.Error("an overdue registration that the new machine made just after the restart is from the revoked machine")
	}
}
