package member

import (
	"context"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/run"
	"github.com/rollcall-fleet/rollcall/internal/trial"
	"github.com/rollcall-fleet/rollcall/upstream"
)

func TestDoctorGivesAHealthCheckItsTimeoutAndClaimsNoMoreThanItSaw(t *testing.T) {
	slow := func(ctx context.Context) (func(), error) {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(time.Second):
			return nil, nil
		}
	}
	for _, tt := range []struct {
		timeout time.Duration
		kind    fleet.ProbeKind
		want    string
	}{
		{0, fleet.ProbeHTTP, "fails: "},
		{2 * time.Second, fleet.ProbeHTTP, "passes"},
		{2 * time.Second, fleet.ProbeTCP, "connections are accepted"},
	} {
		synctest.Test(t, func(t *testing.T) {
			e := run.Endpoint{HealthTimeout: tt.timeout, Health: run.Health{Check: slow, Probe: fleet.Probe{Kind: tt.kind}}}
			if said, _ := runHealthCheck(t.Context(), e); !strings.HasPrefix(said, tt.want) {
				t.Errorf("timeout %v, kind %v: %q, want %q", tt.timeout, tt.kind, said, tt.want)
			}
		})
	}
}

func TestDoctorBlamesAFirewallOnlyIfNoServerConnectsInTime(t *testing.T) {
	linked := upstream.Status{Joined: true, EDSServers: 1, Health: fleet.Healthy}
	unlinked, alone, unproven := linked, linked, linked
	unlinked.Unlinked = []netip.AddrPort{netip.MustParseAddrPort("10.0.0.5:7946")}
	alone.EDSServers = 0
	unproven.Refused = "it has not answered this server at its gossip address 10.0.0.7:7950 yet"
	for name, tt := range map[string]struct {
		first, later upstream.Status // The status changes after 8 seconds.
		want         string
	}{
		"a slow server":    {unlinked, linked, ""},
		"TCP is blocked":   {unlinked, unlinked, "the EDS server at 10.0.0.5:7946 did not connect"},
		"UDP is blocked":   {unlinked, unproven, "a firewall probably blocks UDP"},
		"both are blocked": {unlinked, alone, "a firewall probably blocks the gossip port"},
		"no server":        {alone, alone, "the pool has no EDS server"},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			got := firstProblem(awaitAdmission(t.Context(), func() upstream.Status {
				if time.Since(began) < 8*time.Second {
					return tt.first
				}
				return tt.later
			}), nil, nil)
			if !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
				t.Errorf("%s: got %q, want %q", name, got, tt.want)
			}
		})
	}
}

func TestDoctorTakesTheAddressOfEitherCommand(t *testing.T) {
	for _, tt := range []struct {
		address string
		port    uint16
		want    string
	}{
		{"10.0.0.7:9000", 0, "10.0.0.7:9000"},
		{"10.0.0.7", 9000, "10.0.0.7:9000"},
		{"", 9000, "127.0.0.1:9000"},
		{"", 0, ""},
		{"10.0.0.7", 0, ""},
		{"10.0.0.7:9000", 9000, ""},
	} {
		got, err := parseEndpointAddr(tt.address, tt.port)
		if (err == nil) != (tt.want != "") || (err == nil && got.String() != tt.want) {
			t.Errorf("%q and port %d are %s, %v, want %q", tt.address, tt.port, got, err, tt.want)
		}
	}
}

func TestDoctorMarksItsRegistrationAsATrialIfThereIsRoom(t *testing.T) {
	for tags, want := range map[int]bool{0: true, 1: true, fleet.MaxTags: false} {
		e := run.Endpoint{
			Address: netip.MustParseAddrPort("127.0.0.1:9000"),
			Service: upstream.Service{Name: "db", Tags: make(map[string]string)},
			Pool:    []upstream.Option{upstream.WithGossip(netip.MustParseAddrPort("127.0.0.1:0"))},
		}
		for i := range tags {
			e.Service.Tags[strconv.Itoa(i)] = "x"
		}
		reg, err := registerTrial(t.Context(), e)
		if err != nil {
			t.Fatalf("with %d tags: %v", tags, err)
		}
		if m := reg.Member(); trial.Is(&m) != want {
			t.Errorf("with %d tags, the endpoint is %+v", tags, m.Endpoint)
		}
		if err := reg.Close(); err != nil {
			t.Error(err)
		}
	}
}
