package admit

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// speaker is the n-th member of payments to start. The letters of how say that it speaks h2, is
// dead, left, draining, or unhealthy.
func speaker(n int, how string) *fleet.Member {
	m := member(byte(n), func(m *fleet.Member) {
		m.Started = m.Started.Add(time.Duration(n) * time.Second)
		m.Endpoint.Addr = netip.AddrPortFrom(m.Endpoint.Addr.Addr(), uint16(8000+n))
	})
	for _, c := range how {
		switch c {
		case '2':
			m.Protocol = fleet.ProtocolH2
		case 'd':
			m.Liveness = fleet.Dead
		case 'l':
			m.Liveness, m.Endpoint.Health = fleet.Left, fleet.Draining
		case 'g':
			m.Endpoint.Health = fleet.Draining
		case 'u':
			m.Endpoint.Health = fleet.Unhealthy
		}
	}
	return &m
}

// refusedOf returns the numbers of the members that are quarantined.
func refusedOf(members []*fleet.Member) (list []int) {
	for _, m := range members {
		if m.Quarantine != "" {
			list = append(list, int(m.ID[0]))
		}
	}
	return list
}

// seenOf is what is known of the endpoints of members: how says that one is in service (s), is kept there
// although it does not answer (k), answers although it is not there (a), or does not (x).
func seenOf(members []*fleet.Member, how []string, spoke string) (seen Observations) {
	service := registry.Service{Name: "payments", Protocol: map[string]string{"2": fleet.ProtocolH2}[spoke]}
	seen.Evidence = make(map[probe.Key]probe.Evidence)
	for i, m := range members {
		key := probe.KeyOf(m)
		switch kept := strings.Contains(how[i], "k"); {
		case kept || strings.Contains(how[i], "s"):
			service.Endpoints = append(service.Endpoints, &registry.Endpoint{Endpoint: m.Endpoint, ID: m.ID, Served: true, Held: kept})
		case strings.Contains(how[i], "a"):
			seen.Evidence[key] = probe.Evidence{Verdict: probe.Good}
		case strings.Contains(how[i], "x"):
			seen.Evidence[key] = probe.Evidence{Verdict: probe.Silent}
		}
	}
	seen.Snapshot = &registry.Snapshot{Knowledge: registry.Conditions{Settled: spoke != ""}.Knowledge(), Services: []registry.Service{service}}
	return seen
}

func TestServiceKeepsItsProtocolUntilOnlyEndpointsWithTheOtherAnswer(t *testing.T) {
	for _, tt := range []struct {
		spoke   string // the service until now; "": this server has just started
		members string // in the order in which they started
		refused []int
	}{
		{"1", "1s 1s 1", nil},
		{"1", "1s 2", []int{2}},
		{"2", "2s 1", []int{2}},
		{"2", "1 2s", []int{1}},
		{"1", "1s 2a 2a 2a", []int{2, 3, 4}}, // a rolling update
		{"1", "1g 2a 2a 2a", nil},            // the end of it
		{"1", "1l 1d 2", []int{2}},
		{"1", "1ds 2a", []int{2}}, // a partition between gossip and this server
		{"1", "1u 2", []int{1}},
		{"1", "1u 2u", []int{2}},
		{"1", "1 2a", []int{1}},
		{"1", "1x 2", []int{1}},
		{"1", "1x 2x", []int{2}},
		{"1", "1k 2", []int{2}},
		{"1", "1k 2a", []int{1}},
		{"", "1 2", []int{2}},
		{"", "2 1 1", []int{1}},
		{"", "2 2 1a", []int{1, 2}},
		{"", "1u 2u", nil},
	} {
		var members []*fleet.Member
		how := strings.Fields(tt.members)
		for i, how := range how {
			members = append(members, speaker(i+1, how))
		}
		seen := seenOf(members, how, tt.spoke)
		if got := refusedOf(ResolveProtocols(members, nil, seen)); !slices.Equal(got, tt.refused) {
			t.Errorf("%s after %q: refused are %v, want %v", tt.members, tt.spoke, got, tt.refused)
		}
		set := []override.Override{{Key: override.Key{Service: "payments", Endpoint: override.SettingsKey}, ServiceSettings: override.ServiceSettings{Protocol: override.HTTP2}}}
		if got := ResolveProtocols(members, set, seen); !slicediff.Same(got, members) {
			t.Errorf("%s: refused are %v although an operator has set the protocol", tt.members, refusedOf(got))
		}
		set[0].Protocol, set[0].Policy = "", "random"
		if got := refusedOf(ResolveProtocols(members, set, seen)); !slices.Equal(got, tt.refused) {
			t.Errorf("%s: refused are %v with a policy of load balancing, want %v", tt.members, got, tt.refused)
		}
	}
}

func TestServiceKeepsItsProtocolOverARestartOfTheServer(t *testing.T) {
	members := []*fleet.Member{speaker(1, "2"), speaker(2, "2"), speaker(3, "")}
	seen := seenOf(members, []string{"a", "a", "a"}, "")
	seen.PriorStates = registry.PriorStates{members[2].ID: {Served: true}}
	if got := refusedOf(ResolveProtocols(members, nil, seen)); !slices.Equal(got, []int{1, 2}) {
		t.Errorf("refused are %v, want those that were not in service before", got)
	}
}

func TestMemberWithAConflictingProtocolIsCountedAndReportedOnce(t *testing.T) {
	a, err := NewAdmission(AdmissionOptions{Options: Options{OnLoopback: true, Allow: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	none := Observations{Snapshot: &registry.Snapshot{}}
	members := []*fleet.Member{speaker(1, ""), speaker(2, "2")}
	for turn := range 3 {
		r := a.Admit(time.Now(), members, nil, none)
		if news := fmt.Sprint(len(r.NewRefusals)); news != map[bool]string{true: "1", false: "0"}[turn == 0] || a.Refused()[Protocol] != 1 {
			t.Errorf("turn %d: %s news, refused are %v", turn, news, a.Refused())
		}
	}
	set := []override.Override{{Key: override.Key{Service: "payments", Endpoint: override.SettingsKey}, ServiceSettings: override.ServiceSettings{Protocol: override.HTTP1}}}
	if r := a.Admit(time.Now(), members, set, none); len(refusedOf(r.Members)) != 0 || a.Refused()[Protocol] != 0 {
		t.Errorf("once an operator has set the protocol, refused are %v", a.Refused())
	}
	if a.Admit(time.Now(), members, nil, none); a.Refused()[Protocol] != 1 {
		t.Errorf("once that is revoked, refused are %v", a.Refused())
	}
}
