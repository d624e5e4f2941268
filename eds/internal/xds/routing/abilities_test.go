package routing

import (
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	"google.golang.org/protobuf/proto"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

func adaptiveTable(t *testing.T) *Table {
	t.Helper()
	snap := snapshot("held", "least", "web")
	snap.Services[0].Hold, snap.Services[1].Policy = "30s", override.PolicyLeastRequest
	table, err := New(Options{Policy: override.PolicyAdaptive}).Next(snap)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func TestOnlyAnEnvoyThatAsksGetsMoreDrawsAndNeverForTCP(t *testing.T) {
	table := adaptiveTable(t)
	for name, tt := range map[string]struct {
		abilities Abilities
		held, web uint32
	}{
		"does not ask":      {Abilities{}, 3, 3},
		"only holds":        {Abilities{CanHold: true}, 3, 3},
		"asks":              {Abilities{MoreDraws: true}, 5, 5},
		"asks and holds":    {Abilities{MoreDraws: true, CanHold: true}, 5, 5},
		"forwards web":      {Abilities{MoreDraws: true, CanHold: true, TCPServices: []string{"web"}}, 5, 3},
		"forwards the held": {Abilities{MoreDraws: true, CanHold: true, TCPServices: []string{"held"}}, 3, 5},
	} {
		clusters := table.ClustersFor(tt.abilities)
		for service, want := range map[string]uint32{"held": tt.held, "web": tt.web, "least": 0} {
			c := read(t, clusters.Find(service), new(clusterv3.Cluster))
			if got := c.GetLeastRequestLbConfig().GetChoiceCount().GetValue(); got != want {
				t.Errorf("%s: %s has %d draws, want %d", name, service, got, want)
			}
			wantsHold := tt.abilities.CanHold && service == "held"
			if canHold := len(c.GetTransportSocketMatches()) > 0; canHold != wantsHold {
				t.Errorf("%s: the cluster of %s can hold requests: %t", name, service, canHold)
			}
		}
	}
}

func TestMoreDrawsChangeNothingElseInACluster(t *testing.T) {
	table := adaptiveTable(t)
	want := read(t, table.Clusters.Find("web"), new(clusterv3.Cluster))
	want.GetLeastRequestLbConfig().GetChoiceCount().Value = 5
	if got := read(t, table.ClustersFor(Abilities{MoreDraws: true}).Find("web"), new(clusterv3.Cluster)); !proto.Equal(got, want) {
		t.Errorf("got the cluster\n%v\nwant\n%v", got, want)
	}
}
