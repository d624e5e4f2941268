package status

import (
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/calls"
)

func TestOnlyAnEnvoyForCallsOfTheLastReleaseIsAskedToUpgrade(t *testing.T) {
	for name, tt := range map[string]struct {
		envoy      ledger.Client
		isReported bool
	}{
		"this release":                    {envoy: ledger.Client{Node: calls.NodeID}},
		"this release with Envoy 1.36":    {envoy: ledger.Client{Node: calls.NodeID, LacksLogins: true, LacksAccessLists: true}},
		"the last release":                {envoy: ledger.Client{Node: calls.NodeID, LacksAccessLists: true}, isReported: true},
		"the last release, not for calls": {envoy: ledger.Client{Node: "edge", LacksAccessLists: true}},
	} {
		t.Run(name, func(t *testing.T) {
			now := time.Now()
			db := service("db", endpoint("10.0.0.1:5432", registry.StateHealthy, true))
			db.Protocol, db.TCP = "tcp", &override.TCPService{AddressSince: now}

			problems := Evaluate(Input{Now: now, Snapshot: settled(db), Envoys: ledger.Envoys([]ledger.Client{tt.envoy})}).Problems

			isReported := slices.ContainsFunc(problems, func(f client.Finding) bool { return f.Kind == string(finding.KindNoCallAddress) })
			if isReported != tt.isReported {
				t.Errorf("reported is %t, want %t; the problems are %+v", isReported, tt.isReported, problems)
			}
		})
	}
}
