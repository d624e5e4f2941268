package status

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

func TestAFailingEnvoyComesFirstAndChangesNoOtherFinding(t *testing.T) {
	in := Input{
		Now: outageBegan,
		Snapshot: &registry.Snapshot{
			Knowledge: registry.Conditions{Settled: true}.Knowledge(),
			Services:  []*registry.Service{{Name: "web"}},
		},
		Envoys: []ledger.Envoy{envoySubscribedTo("edge", "web")},
	}
	before := Evaluate(in).Problems
	in.ReportedEnvoys = []client.ReportedEnvoy{
		{Node: "fine"},
		{
			Node: "edge", Machine: "web-3", Address: netip.MustParseAddr("10.0.0.7"), Listener: "0.0.0.0:443",
			Problem: "keeps exiting", ProblemSince: outageBegan,
		},
	}
	after := Evaluate(in).Problems
	if len(before) == 0 || len(after) == 0 || !slices.Equal(after[1:], before) {
		t.Fatalf("the problems were %+v, and are now %+v", before, after)
	}
	const want = "Envoy edge on web-3 (10.0.0.7, listener 0.0.0.0:443) keeps exiting"
	if f := after[0]; f.Text != want || f.Then != "" || f.IfIntended != "rollcall dismiss envoy edge@10.0.0.7:443" {
		t.Errorf("the finding is %+v", f)
	}
}

func TestDynamicEnvoysWithOneNodeIDAndMachineAreCountedSeparately(t *testing.T) {
	for isDynamic, want := range map[bool]int{true: 2, false: 1} {
		var reports []Report
		for _, peer := range []string{"10.0.0.7:40001", "10.0.0.7:40002"} {
			edge := ledger.Client{Node: "edge", Peer: peer, All: isDynamic}
			reports = append(reports, ReportOf(Input{Snapshot: settled(), Envoys: []ledger.Envoy{{Client: edge}}}))
		}
		if got := MergeReports(reports, nil).Clients.Connected; got != want {
			t.Errorf("dynamic: %t; %d Envoys are counted, want %d", isDynamic, got, want)
		}
	}
}
