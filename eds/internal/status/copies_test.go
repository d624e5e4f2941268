package status

import (
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestTCPConnectionsThatAreDividedAmongUndeclaredCopiesAreAProblem(t *testing.T) {
	db := service("db", endpoint("10.0.0.1:5432", registry.StateHealthy, true), endpoint("10.0.0.2:5432", registry.StateHealthy, true))
	db.TCP = &override.TCPService{Name: "db", Choice: override.CopyUnclear}
	in := Input{Now: now, Snapshot: settled(db), Envoys: []ledger.Envoy{{TCPServices: []string{"db"}}}}
	in.Snapshot.Members = []*fleet.Member{{ID: db.Endpoints[0].ID, Probe: fleet.Probe{Kind: fleet.ProbeTCP}}}

	const want = "db: TCP connections are divided among 10.0.0.1:5432"
	problems := Evaluate(in).Problems
	if !slices.ContainsFunc(problems, func(f client.Finding) bool { return strings.Contains(f.Symptom, want) }) {
		t.Errorf("no problem says %q: %+v", want, problems)
	}
}
