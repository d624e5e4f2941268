package status

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// reportWithHold returns the report of a server that has one Envoy, and a service with the setting "hold".
func reportWithHold(svc registry.Service, canHold bool) Report {
	svc.Hold = "30s"
	edge := ledger.Client{Node: "edge", CanHold: canHold, Services: []ledger.Progress{{Name: svc.Name}}}
	return ReportOf(Input{Now: time.Unix(5, 0), Snapshot: registrytest.Settled(svc), Envoys: []ledger.Envoy{{Client: edge}}})
}

func TestHoldChangesOnlyTheTextOfAnOutage(t *testing.T) {
	svc := registry.Service{Name: "web", Last: &registry.Endpoint{State: registry.StateLeft}, OutSince: time.Unix(0, 0)}
	problems := func(canHold bool) []client.Seen {
		return MergeReports([]Report{reportWithHold(svc, canHold)}, nil).Problems
	}
	usual := problems(true)
	svc.RequestHold = registry.RequestHold{Until: time.Unix(30, 0), Length: 30 * time.Second}
	if got := problems(false); !reflect.DeepEqual(got, usual) {
		t.Errorf("with an Envoy that cannot hold, the problems are %+v", got)
	}
	held := problems(true)
	if len(held) != 1 || !strings.HasSuffix(held[0].Text, "shut down 5s ago; requests will wait for up to 25s") {
		t.Fatalf("the problems are %+v", held)
	}
	held[0].Text, held[0].Advice = usual[0].Text, usual[0].Advice
	if !reflect.DeepEqual(held, usual) {
		t.Errorf("the problems are %+v, want %+v", held, usual)
	}
}

// Servers do not see an endpoint stop or return at the same moment.
func TestOutageMentionsTheHoldOfAnotherServerWhileThisOneHasAnEndpoint(t *testing.T) {
	held := registry.Service{
		Name: "web", Last: &registry.Endpoint{State: registry.StateLeft}, OutSince: time.Unix(0, 0),
		RequestHold: registry.RequestHold{Until: time.Unix(30, 0), Length: 30 * time.Second},
	}
	local, peer := reportWithHold(registrytest.Service("web", "10.0.0.1:80"), true), reportWithHold(held, true)
	peer.Server.ID = "peer"
	got := MergeReports([]Report{local, sendReport(t, peer)}, nil).Problems
	if len(got) != 1 || !strings.HasSuffix(got[0].Text, "; requests will wait for up to 25s") {
		t.Errorf("the problems are %+v", got)
	}
}

func TestHoldGetsANoteOnlyIfNoServerHasAnEnvoyThatCanHold(t *testing.T) {
	svc := registrytest.Service("web", "10.0.0.1:80")
	for _, canHold := range []bool{false, true} {
		notes := MergeReports([]Report{reportWithHold(svc, false), reportWithHold(svc, canHold)}, nil).Notes
		hasNote := slices.ContainsFunc(notes, func(n client.Seen) bool { return n.Kind == string(finding.KindNoHold) })
		if hasNote == canHold {
			t.Errorf("the second server's Envoy can hold: %t, but the notes are %+v", canHold, notes)
		}
	}
}
