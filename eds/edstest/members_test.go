package edstest_test

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/edstest"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestExamplePasses(t *testing.T) { testDrain(t) }

// logRecorder keeps what is logged with Logf.
type logRecorder struct {
	testing.TB
	lines []string
}

func (r *logRecorder) Logf(format string, args ...any) {
	r.lines = append(r.lines, fmt.Sprintf(format, args...))
}

func TestEachMemberThatIsLeftOutIsLoggedWithItsMissingField(t *testing.T) {
	at := func(addr string) fleet.Endpoint { return fleet.Endpoint{Addr: netip.MustParseAddrPort(addr)} }
	members := []*fleet.Member{
		{Role: fleet.RoleUpstream, Service: "shop", Endpoint: at("10.0.0.1:80")},
		{Role: fleet.RoleUpstream, Service: "shop", Endpoint: at("10.0.0.2:80")},
		{ID: uuid.New(), Service: "shop", Endpoint: at("10.0.0.3:80")},
		{ID: uuid.New(), Role: fleet.RoleUpstream},
		{ID: uuid.New(), Role: fleet.RoleAgent},
	}
	want := []string{
		"edstest: member 2 of 5 is left out, because it lacks an ID of its own",
		"edstest: member 3 of 5 is left out, because it lacks Role (such as fleet.RoleUpstream)",
		"edstest: member 4 of 5 is left out, because it lacks Service and Endpoint.Addr",
	}
	log := &logRecorder{TB: t}
	server := edstest.Start(log, members...)
	server.Members(members...)
	if !slices.Equal(log.lines, slices.Concat(want, want)) {
		t.Errorf("Start and Members logged\n%s", strings.Join(log.lines, "\n"))
	}
	shop := firstLine(t, http.MethodGet, server.URL+"/edsservice/shop", "")
	if strings.Count(shop, `"served":true`) != 1 || !strings.Contains(shop, "10.0.0.1") {
		t.Errorf("want only the first member, got %s", shop)
	}
}

func TestUpstreamIsServedAlongsideAnEDSServerWhenNeitherHasAnID(t *testing.T) {
	endpoint := fleet.Endpoint{Addr: netip.MustParseAddrPort("10.0.0.1:80")}
	server := edstest.Start(t,
		&fleet.Member{Role: fleet.RoleEDS},
		&fleet.Member{Role: fleet.RoleUpstream, Service: "shop", Endpoint: endpoint})
	if shop := firstLine(t, http.MethodGet, server.URL+"/edsservice/shop", ""); !strings.Contains(shop, `"served":true`) {
		t.Errorf("want the upstream in service, got %s", shop)
	}
}
