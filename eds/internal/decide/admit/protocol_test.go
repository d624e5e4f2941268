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

// protocolMember returns the n-th member of payments to start. The characters of how say that it uses HTTP/2 (2), is
// dead (d), has left (l), is draining (g) or is unhealthy (u).
func protocolMember(n int, how string) *fleet.Member {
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

// observationsOf returns what the server knows about the members. how says for each endpoint that it is served (s), is
// held although it does not answer (k), answers but is not served (a), or neither answers nor is served (x).
func observationsOf(members []*fleet.Member, how []string, previous string) (seen Observations) {
	service := registry.Service{Name: "payments", Protocol: map[string]string{"2": fleet.ProtocolH2}[previous]}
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
	seen.Snapshot = &registry.Snapshot{Knowledge: registry.Conditions{Settled: previous != ""}.Knowledge(), Services: []*registry.Service{new(service)}}
	return seen
}

func TestServiceSwitchesProtocolOnceNoEndpointWithTheOldProtocolAnswers(t *testing.T) {
	for _, tt := range []struct {
		previous string // The service's HTTP version so far, or "" if the server has just started.
		members  string // In the order in which they started. See protocolMember and observationsOf.
		refused  []int
	}{
		{"1", "1s 1s 1", nil},
		{"1", "1s 2", []int{2}},
		{"2", "2s 1", []int{2}},
		{"2", "1 2s", []int{1}},
		{"1", "1s 2a 2a 2a", []int{2, 3, 4}}, // A rolling update is in progress.
		{"1", "1g 2a 2a 2a", nil},            // The rolling update finishes.
		{"1", "1l 1d 2", []int{2}},
		{"1", "1ds 2a", []int{2}}, // Gossip has lost a member that is still served.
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
			members = append(members, protocolMember(i+1, how))
		}
		seen := observationsOf(members, how, tt.previous)
		if got := refusedOf(ResolveProtocols(members, nil, seen)); !slices.Equal(got, tt.refused) {
			t.Errorf("%s after %q: the refused members are %v, want %v", tt.members, tt.previous, got, tt.refused)
		}
		set := []override.Override{{Service: "payments", Endpoint: override.SettingsKey, Protocol: override.HTTP2}}
		if got := ResolveProtocols(members, set, seen); !slicediff.Same(got, members) {
			t.Errorf("%s: the members %v are refused although an operator has set the protocol", tt.members, refusedOf(got))
		}
		set[0].Protocol, set[0].Policy = "", "random"
		if got := refusedOf(ResolveProtocols(members, set, seen)); !slices.Equal(got, tt.refused) {
			t.Errorf("%s: with a load balancing policy, the refused members are %v, want %v", tt.members, got, tt.refused)
		}
	}
}

func TestServiceKeepsItsProtocolOverARestartOfTheServer(t *testing.T) {
	members := []*fleet.Member{protocolMember(1, "2"), protocolMember(2, "2"), protocolMember(3, "")}
	seen := observationsOf(members, []string{"a", "a", "a"}, "")
	seen.PriorStates = registry.PriorStates{members[2].ID: {Served: true}}
	if got := refusedOf(ResolveProtocols(members, nil, seen)); !slices.Equal(got, []int{1, 2}) {
		t.Errorf("the refused members are %v, want the two that were not served before", got)
	}
}

func TestMemberRefusedForAProtocolConflictIsReportedOnlyOnce(t *testing.T) {
	a, err := NewAdmission(AdmissionOptions{OnLoopback: true, Allow: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	none := Observations{Snapshot: &registry.Snapshot{}}
	members := []*fleet.Member{protocolMember(1, ""), protocolMember(2, "2")}
	for turn := range 3 {
		r := a.Admit(time.Now(), members, nil, none)
		if reported := fmt.Sprint(len(r.NewRefusals)); reported != map[bool]string{true: "1", false: "0"}[turn == 0] || a.Refused()[Protocol] != 1 {
			t.Errorf("pass %d: %s new refusals and the counts %v, want one refusal that is new only once", turn, reported, a.Refused())
		}
	}
	set := []override.Override{{Service: "payments", Endpoint: override.SettingsKey, Protocol: override.HTTP1}}
	if r := a.Admit(time.Now(), members, set, none); len(refusedOf(r.Members)) != 0 || a.Refused()[Protocol] != 0 {
		t.Errorf("after an operator has set the protocol, the refusal counts are %v, want none", a.Refused())
	}
	if a.Admit(time.Now(), members, nil, none); a.Refused()[Protocol] != 1 {
		t.Errorf("after the setting is revoked, the refusal counts are %v, want 1", a.Refused())
	}
}
