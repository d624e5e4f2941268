package operator

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestMachineIsCoveredByTheFewestSelectors(t *testing.T) {
	host := func(ip, machine string) client.Host {
		return client.Host{IPAddress: netip.MustParseAddr(ip), Tags: client.Tags{Further: map[string]string{"machine": machine}}}
	}
	var (
		published   = host("10.0.0.7", "web-1")
		ownAddress  = host("10.9.0.2", "web-1")
		application = host("10.0.0.7", "")
		elsewhere   = host("10.0.0.9", "")
		one, two    = []string{"10.0.0.7"}, []string{"10.0.0.7", "10.0.0.8"}
	)
	const byTag, byAddress = "tag.machine=web-1 zone=a", "ip=10.0.0.7 zone=a"
	for name, tt := range map[string]struct {
		ips   []string
		hosts []client.Host
		want  string
	}{
		"only containers":               {one, []client.Host{published, ownAddress, elsewhere}, byTag},
		"no agent":                      {one, []client.Host{application, elsewhere}, byAddress},
		"an agent with another name":    {one, []client.Host{host("10.0.0.7", "other")}, byAddress},
		"containers and an application": {one, []client.Host{published, application}, byAddress},
		"containers with own addresses": {one, []client.Host{ownAddress, application}, byTag + "; " + byAddress},
		"no endpoints yet":              {one, []client.Host{elsewhere}, byTag + "; " + byAddress},
		"a shared name, only agents":    {two, []client.Host{published}, byTag},
		"a shared name": {two, []client.Host{application},
			"2 machines are called web-1: run rollcall drain with one of their addresses: 10.0.0.7, 10.0.0.8"},
	} {
		selectors, err := coverMachine(client.Selector{machineCondition: "web-1", "zone": "a"}, tt.ips, tt.hosts)
		var got []string
		for _, s := range selectors {
			got = append(got, s.String())
		}
		if err != nil {
			got = append(got, err.Error())
		}
		if got := strings.Join(got, "; "); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestReusedAddressBelongsToTheLatestMachineThatIsNotRevoked(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2026, 1, n, 0, 0, 0, 0, time.UTC) }
	got := addressesByName([]client.Machine{
		{Name: "new", Address: "10.0.0.7", Until: day(2)},
		{Name: "old", Address: "10.0.0.7", Until: day(1)},
		{Name: "revoked", Address: "10.0.0.7", Until: day(3), Revoked: new(day(1))},
		{Name: "rejoined", Address: "10.0.0.8", Until: day(1)},
		{Name: "rejoined", Address: "10.0.0.8", Until: day(2)},
	})
	if want := "map[new:[10.0.0.7] rejoined:[10.0.0.8]]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
