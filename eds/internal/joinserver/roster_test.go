package joinserver

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

var (
	rosterNow   = time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	sharedAddr  = netip.MustParseAddr("10.0.0.7")
	otherAddr   = netip.MustParseAddr("10.0.0.8")
	newRotation = &Rotation{Fingerprint: "new", Version: 100, Automatic: true}
)

func ago(d time.Duration) time.Time { return rosterNow.Add(-d) }

// machineAt returns an upstream machine at sharedAddr that is in use, with the given changes.
func machineAt(name string, joined time.Duration, changes ...func(*Machine)) Machine {
	m := Machine{
		Key: name + joined.String(), Name: name, Role: joinclient.Upstream, Address: sharedAddr,
		JoinedAt: ago(joined), SeenAt: rosterNow, CertExpiry: rosterNow.Add(70 * day),
	}
	for _, change := range changes {
		change(&m)
	}
	return m
}

func revokedNow(m *Machine) { m.RevokedAt, m.Rotation = ago(time.Second), newRotation }
func hasLeft(m *Machine)    { m.LeftAt = ago(2 * time.Hour) }
func elsewhere(m *Machine)  { m.Address = otherAddr }

func lockedOutAnHourAgo(m *Machine) {
	m.RevokedAt, m.Rotation = ago(61*time.Minute), &Rotation{Version: 50, Automatic: true, FinishedAt: ago(time.Hour)}
}

func seen(d time.Duration) func(*Machine) { return func(m *Machine) { m.SeenAt = ago(d) } }

func fetched(d time.Duration) func(*Machine) {
	return func(m *Machine) { m.KeysVersion, m.KeysFetchedAt = newRotation.Version, ago(d) }
}

func memberAt(addr netip.Addr, started time.Duration) *fleet.Member {
	return &fleet.Member{
		ID: uuid.New(), Role: fleet.RoleUpstream, Liveness: fleet.Alive, Gossip: netip.AddrPortFrom(addr, 7946),
		Started: ago(started),
	}
}

func TestMemberWithoutTheNewKeyIsLockedOutOnlyIfItsMachineIsRevoked(t *testing.T) {
	for name, tt := range map[string]struct {
		machines  []Machine
		lockedOut bool
	}{
		"revoked":              {[]Machine{machineAt("a", day, revokedNow)}, true},
		"not revoked":          {[]Machine{machineAt("a", day, fetched(time.Hour))}, false},
		"not a joined machine": {[]Machine{machineAt("a", day, revokedNow, elsewhere)}, false},
		"at an address that the revoked machine reported": {[]Machine{machineAt("a", day, revokedNow, elsewhere,
			func(m *Machine) { m.Addresses = []netip.Addr{sharedAddr} })}, true},
		"at the address of a machine that was locked out earlier": {[]Machine{machineAt("a", day, lockedOutAnHourAgo)}, false},
		"shared with a machine that lacks the key":                {[]Machine{machineAt("a", day, revokedNow), machineAt("b", 2*day)}, false},
		"shared with a machine that has just fetched the key": {
			[]Machine{machineAt("a", day, revokedNow), machineAt("b", 2*day, fetched(time.Second))}, false},
		"shared with a machine whose members have loaded the key": {
			[]Machine{machineAt("a", day, revokedNow), machineAt("b", 2*day, fetched(time.Minute))}, true},
		"on the successor of a revoked machine": {
			[]Machine{machineAt("a", 9*day, revokedNow, seen(2*day)), machineAt("b", day, fetched(time.Minute))}, false},
		"on the successor of a revoked machine that left": {
			[]Machine{machineAt("a", 9*day, revokedNow, hasLeft), machineAt("b", time.Minute, fetched(time.Minute))}, false},
		"on the revoked successor of a machine": {
			[]Machine{machineAt("a", 9*day, seen(2*day)), machineAt("b", day, revokedNow)}, true},
		"on the revoked successor of a machine that left": {
			[]Machine{machineAt("a", 9*day, hasLeft), machineAt("b", time.Minute, revokedNow)}, true},
		"shared with a machine that has not had time to renew": {
			[]Machine{machineAt("a", 9*day, seen(time.Hour)), machineAt("b", time.Minute, revokedNow)}, false},
	} {
		member := memberAt(sharedAddr, 30*time.Second)
		holdups, leftBehind := newRoster(tt.machines).planSwitch(rosterNow, newRotation,
			[]*fleet.Member{member}, poolKeys{member.ID: {"old"}}, uuid.Nil)
		if leftBehind[member.ID] != tt.lockedOut || (len(holdups) == 0) != tt.lockedOut {
			t.Errorf("%s: left behind %v, holdups %v; want locked out: %t", name, leftBehind, holdups, tt.lockedOut)
		}
	}
}

func TestDeadMembersHoldUpARotationOnlyIfTheyMayBeAlive(t *testing.T) {
	for name, tt := range map[string]struct {
		deadMachines int
		deadFor      time.Duration
		wantHoldups  int
	}{
		"one has just dropped out":   {1, time.Second, 1},
		"one is off":                 {1, time.Minute, 0},
		"this server may be cut off": {2, time.Minute, 2},
	} {
		self := memberAt(otherAddr, day)
		members := []*fleet.Member{self}
		for i := range tt.deadMachines {
			dead := memberAt(netip.AddrFrom4([4]byte{10, 1, 0, byte(i)}), day)
			dead.Liveness, dead.Since = fleet.Dead, ago(tt.deadFor)
			members = append(members, dead)
		}
		holdups, _ := newRoster(nil).planSwitch(rosterNow, newRotation, members, poolKeys{self.ID: {"old", "new"}}, self.ID)
		if len(holdups) != tt.wantHoldups {
			t.Errorf("%s: holdups are %v, want %d", name, holdups, tt.wantHoldups)
		}
	}
}

func TestMemberThatWasLockedOutDoesNotHoldUpTheNextRotation(t *testing.T) {
	dead := memberAt(sharedAddr, 2*time.Hour)
	dead.Liveness, dead.Since = fleet.Dead, ago(time.Second)
	roster := newRoster([]Machine{machineAt("a", day, lockedOutAnHourAgo)})
	if holdups, _ := roster.planSwitch(rosterNow, newRotation, []*fleet.Member{dead}, nil, uuid.Nil); len(holdups) > 0 {
		t.Errorf("the holdups are %v", holdups)
	}
}

func TestOnlyTheRegistrationsOfRevokedMachinesAreRemoved(t *testing.T) {
	revoked, lockedOut := machineAt("web", day, revokedNow), machineAt("web", day, lockedOutAnHourAgo)
	by := func(name string, started time.Duration) Registration {
		return Registration{By: name, Endpoint: sharedAddr, Started: ago(started)}
	}
	token := func(r Registration) Registration { r.ByToken = true; return r }
	abandoned := func(r Registration) Registration { r.Abandoned = true; return r }
	remote := func(r Registration) Registration { r.Endpoint = otherAddr; return r }
	agent := sharedAddr.String()
	for name, tt := range map[string]struct {
		machines []Machine
		reg      Registration
		removed  bool
	}{
		"its certificate":                        {[]Machine{revoked}, by("web", time.Hour), true},
		"its certificate, for another address":   {[]Machine{revoked}, remote(by("web", time.Hour)), true},
		"its certificate, at a shared address":   {[]Machine{revoked, machineAt("db", 2*day)}, by("web", time.Hour), true},
		"another certificate at its address":     {[]Machine{revoked, machineAt("db", 2*day, elsewhere)}, by("db", time.Hour), false},
		"a successor with the same name":         {[]Machine{lockedOut, machineAt("web", time.Minute)}, by("web", time.Second), false},
		"before a successor with the same name":  {[]Machine{lockedOut, machineAt("web", time.Minute)}, by("web", 2*time.Hour), true},
		"a token with the same name":             {[]Machine{revoked}, remote(token(by("web", time.Hour))), false},
		"a token at its address":                 {[]Machine{revoked}, token(by("ci", time.Hour)), true},
		"a removed token at its address":         {[]Machine{revoked}, by("ci", time.Hour), true},
		"a removed token elsewhere":              {[]Machine{revoked}, remote(by("ci", time.Hour)), false},
		"a token at its address afterwards":      {[]Machine{lockedOut}, token(by("ci", time.Minute)), false},
		"a token long after it was last seen":    {[]Machine{machineAt("web", 9*day, revokedNow, seen(8*day))}, token(by("ci", day)), false},
		"its agent":                              {[]Machine{revoked}, by(agent, time.Hour), true},
		"its agent during the rotation":          {[]Machine{revoked}, by(agent, 0), true},
		"an agent at its address afterwards":     {[]Machine{lockedOut}, by(agent, time.Minute), false},
		"an agent at a shared address":           {[]Machine{lockedOut, machineAt("db", 2*day)}, by(agent, 2*time.Hour), false},
		"an agent that has lost the key":         {[]Machine{lockedOut, machineAt("db", 2*day)}, abandoned(by(agent, 2*time.Hour)), true},
		"the agent of its successor":             {[]Machine{machineAt("web", 9*day, revokedNow, seen(8*day)), machineAt("db", day)}, by(agent, time.Hour), false},
		"an expired predecessor with its name":   {[]Machine{revoked, machineAt("web", 200*day, func(m *Machine) { m.CertExpiry = ago(9 * day) })}, by("web", time.Hour), true},
		"an application that outlived its owner": {[]Machine{revoked, machineAt("web", time.Hour)}, by("web", 2*time.Hour), false},
	} {
		if got := newRoster(tt.machines).IsFromRevoked(rosterNow, tt.reg); got != tt.removed {
			t.Errorf("%s: removed is %t, want %t", name, got, tt.removed)
		}
	}
}

func TestMachineIsReportedIfItIsInUseWithAnExpiringCertificate(t *testing.T) {
	presented := func(left time.Duration) func(*Machine) {
		return func(m *Machine) { m.PresentedExpiry = rosterNow.Add(left) }
	}
	roster := newRoster([]Machine{
		machineAt("healthy", day, presented(60*day), elsewhere),
		machineAt("unsaved", day, presented(day), elsewhere),
		machineAt("off", day, presented(day), seen(70*day), elsewhere),
		machineAt("revoked", day, presented(day), revokedNow, elsewhere),
		machineAt("left", day, presented(day), hasLeft, elsewhere),
		machineAt("gossiping", 200*day, presented(-day), seen(91*day)),
		machineAt("replaced", 300*day, presented(-day), seen(250*day)),
	})
	var names []string
	for _, m := range roster.Expiring(rosterNow, []*fleet.Member{memberAt(sharedAddr, day)}) {
		names = append(names, m.Name)
	}
	if want := []string{"gossiping", "unsaved"}; !slices.Equal(names, want) {
		t.Errorf("got %v, want %v", names, want)
	}
}

func TestExpiredMachineStaysListedUntilItIsRevokedOrHasLeft(t *testing.T) {
	expired := func(m *Machine) { m.CertExpiry = ago(100 * day) }
	revokedLongAgo := func(m *Machine) { lockedOutAnHourAgo(m); m.RevokedAt = ago(40 * day) }
	for name, tt := range map[string]struct {
		m                   Machine
		needsRoom, obsolete bool
	}{
		"expired":              {machineAt("a", day, expired), false, false},
		"expired, and no room": {machineAt("a", day, expired), true, true},
		"valid, and no room":   {machineAt("a", day), true, false},
		"left":                 {machineAt("a", day, expired, hasLeft), false, true},
		"just revoked":         {machineAt("a", day, expired, lockedOutAnHourAgo), false, false},
		"revoked long ago":     {machineAt("a", day, expired, revokedLongAgo), false, true},
	} {
		if got := tt.m.isObsolete(rosterNow, tt.needsRoom); got != tt.obsolete {
			t.Errorf("%s: obsolete is %t, want %t", name, got, tt.obsolete)
		}
	}
}

func TestOnlyARecentRevocationOfItsMachineExplainsALostMember(t *testing.T) {
	revoked, neighbour := machineAt("a", day, revokedNow), machineAt("b", 2*day)
	for name, tt := range map[string]struct {
		machines   []Machine
		quarantine string
		want       bool
	}{
		"revoked":                           {[]Machine{revoked}, "", true},
		"not revoked":                       {[]Machine{neighbour}, "no key", false},
		"revoked long ago":                  {[]Machine{machineAt("a", day, lockedOutAnHourAgo)}, "no key", false},
		"crashed at a shared address":       {[]Machine{revoked, neighbour}, "", false},
		"without a key at a shared address": {[]Machine{revoked, neighbour}, "no key", true},
	} {
		member := memberAt(sharedAddr, time.Hour)
		member.Liveness, member.Quarantine = fleet.Dead, tt.quarantine
		if got := newRoster(tt.machines).IsCutOff(rosterNow, member); got != tt.want {
			t.Errorf("%s: cut off is %t, want %t", name, got, tt.want)
		}
	}
}

func TestMachinesAreToldToForgetOnlyServersThatWillNotReturn(t *testing.T) {
	server := func(m *Machine) { m.Role = joinclient.EDS }
	for name, tt := range map[string]struct {
		machines []Machine
		isFormer bool
	}{
		"away":         {[]Machine{machineAt("eds", day, server, seen(time.Hour))}, false},
		"left":         {[]Machine{machineAt("eds", day, server, hasLeft)}, true},
		"revoked":      {[]Machine{machineAt("eds", day, server, revokedNow)}, true},
		"joined again": {[]Machine{machineAt("eds", day, server, hasLeft), machineAt("eds", time.Hour, server)}, false},
		"no server":    {[]Machine{machineAt("web", day)}, true},
		"moved":        {[]Machine{machineAt("eds", day, server, elsewhere)}, true},
	} {
		if got := newRoster(tt.machines).serverAddresses(); slices.Contains(got, sharedAddr) == tt.isFormer {
			t.Errorf("%s: the servers may be at %v", name, got)
		}
	}
}
