package status

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// newPoolWithTwoRegions puts zones a and b in the region us, and zone c in the region eu.
func newPoolWithTwoRegions(t *testing.T) *pool {
	p := newPool(t)
	for i := range p.members {
		p.updateMember(i, func(m *fleet.Member) {
			m.Endpoint.Locality.Region = map[string]string{"a": "us", "b": "us", "c": "eu"}[m.Endpoint.Locality.Zone]
		})
	}
	p.expectProblem(time.Hour, "")
	return p
}

// loseServer adds an EDS server on a machine of its own, which gossip lost at the given time.
func (p *pool) loseServer(at time.Time) {
	id := uuid.UUID{0xff}
	p.members = append(p.members, &fleet.Member{ID: id, Role: fleet.RoleEDS, Liveness: fleet.Dead, Since: at})
	p.in.Servers = []observed.Server{{ID: id, Address: "10.0.0.9:7946"}}
}

func TestCutBetweenSitesIsOneProblemThatNamesTheRegion(t *testing.T) {
	p := newPoolWithTwoRegions(t)
	p.loseServer(p.in.Now.Add(-10 * time.Second))
	p.setVerdict("web", probe.Silent, 1, 2)
	p.setVerdict("cart", probe.Silent, 1, 2)
	for _, after := range []time.Duration{time.Second, 5 * time.Minute} {
		s := p.expectProblem(after, "zone", "region us: all 4 endpoints", "cart, web", "cut off")
		for _, effect := range s.Problems[1:] {
			if effect.Because != "zone us" {
				t.Errorf("this problem is not attributed to the region: %+v", effect)
			}
		}
	}
}

func TestServerThatWasLostEarlierIsNotAttributedToTheRegion(t *testing.T) {
	p := newPoolWithTwoRegions(t)
	p.loseServer(p.in.Now.Add(-10 * time.Minute))
	p.setVerdict("web", probe.Silent, 3)
	p.setVerdict("cart", probe.Silent, 3)
	s := p.expectProblem(time.Second, "zone", "region eu")
	if name := s.Problems[0].Name; name != "eu/c" {
		t.Errorf("the problem's name is %q, want that of the region's only zone", name)
	}
	if last := s.Problems[len(s.Problems)-1]; last.Kind != string(finding.KindServerUnreachable) || last.Because != "" {
		t.Errorf("the last problem is %+v, want the server as a problem of its own", last)
	}
}

func TestCutOffEnvoyIsAttributedToARegionOnlyIfBothWereLostTogether(t *testing.T) {
	for silentFor, want := range map[time.Duration]string{15 * time.Second: "zone us", 5 * time.Minute: ""} {
		p := newPoolWithTwoRegions(t)
		p.in.CutOff = []ledger.Vanished{{
			Kind: ledger.KindEnvoy, Node: "edge", Addr: netip.MustParseAddr("10.9.0.1"),
			Heard: p.in.Now.Add(-silentFor),
			Since: p.in.Now,
		}}
		p.setVerdict("web", probe.Silent, 1, 2)
		p.setVerdict("cart", probe.Silent, 1, 2)
		s := p.expectProblem(time.Second, "zone", "region us")
		if last := s.Problems[len(s.Problems)-1]; last.Kind != string(finding.KindClientCutOff) || last.Because != want {
			t.Errorf("after %s of silence, the last problem is %+v, want the Envoy with the cause %q", silentFor, last, want)
		}
	}
}

func TestLostZoneOfAWorkingRegionIsReportedAsAZone(t *testing.T) {
	p := newPoolWithTwoRegions(t)
	p.setVerdict("web", probe.Silent, 1)
	p.setVerdict("cart", probe.Silent, 1)
	p.expectProblem(time.Second, "zone", "zone us/a")
}

func TestEnvoyWithOnlyARegionIsNotReportedIfTheRegionHasEndpoints(t *testing.T) {
	for region, want := range map[string]bool{"eu": false, "us": true} {
		endpoint, envoy := endpointInZone("a", "10.0.0.1:80"), envoyInZone("", "web")
		endpoint.Locality.Region, envoy.Locality.Region = "eu", region
		var s statusBuilder
		s.checkZones(Input{ZoneScope: zoneaware.Region, Snapshot: settled(service("web", endpoint)), Envoys: []ledger.Envoy{envoy}})
		if got := slices.ContainsFunc(s.Notes, func(f client.Finding) bool { return f.Kind == string(finding.KindNoZone) }); got != want {
			t.Errorf("with an Envoy in region %s, the notes are %v", region, s.Notes)
		}
	}
}
