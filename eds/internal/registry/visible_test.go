package registry

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Endpoint 2 is healthy. The other three left or died, before or after the operator's change.
func TestOutageCausedByAnOverrideIsNotBlamedOnDepartedEndpoints(t *testing.T) {
	acted := epoch.Add(20 * time.Second)
	left, serving, dead, later := upstream(1), upstream(2), upstream(3), upstream(4)
	left.Liveness, left.Since = fleet.Left, epoch.Add(time.Second)
	dead.Liveness, dead.Since = fleet.Dead, epoch.Add(3*time.Second)
	later.Liveness, later.Since = fleet.Left, acted.Add(time.Second)
	in := Input{Members: []*fleet.Member{left, serving, dead, later}, FinalEvidence: evidenceOf(dead, probe.Dead, epoch.Add(2*time.Second))}
	key := override.Key{Service: "myservice"}
	for name, overrides := range map[string][]override.Override{
		"an empty pin": {{Key: key, Mode: override.Pin, Since: acted}},
		"a split":      {{Service: "myservice", Endpoint: override.SplitKey, Split: &split.Split{Tag: "version", Groups: []split.Group{{Value: "2", Share: split.Whole}}}, Since: acted}},
		"overrides for each address": {
			{Service: "myservice", Endpoint: left.Endpoint.Addr.String(), State: override.Exclude, Since: acted},
			{Service: "myservice", Endpoint: serving.Endpoint.Addr.String(), State: override.Exclude, Since: acted},
			{Service: "myservice", Endpoint: dead.Endpoint.Addr.String(), State: override.Exclude, Since: acted},
			{Service: "myservice", Endpoint: later.Endpoint.Addr.String(), State: override.Exclude, Since: acted},
		},
	} {
		t.Run(name, func(t *testing.T) {
			in.Overrides = overrides
			s := decideOnce(in)
			if s.Last == nil || s.Last.ID != serving.ID || !s.OutSince.Equal(acted) {
				t.Errorf("the last endpoint is %+v, out since %v, want the healthy endpoint", s.Last, s.OutSince)
			}
			if len(s.Endpoints) != 1 {
				t.Errorf("%d endpoints are listed, want only the healthy endpoint", len(s.Endpoints))
			}
		})
	}
}

func TestOutageIsBlamedOnTheLastEndpointToDieRatherThanAnEarlierDrain(t *testing.T) {
	drained, dead := upstream(1), upstream(2)
	dead.Liveness, dead.Since = fleet.Dead, epoch.Add(20*time.Second)
	s := decideOnce(Input{
		Members: []*fleet.Member{drained, dead}, FinalEvidence: evidenceOf(dead, probe.Dead, dead.Since),
		Overrides: []override.Override{{Service: "myservice", Endpoint: drained.Endpoint.Addr.String(), State: override.Drain, Since: epoch.Add(time.Second)}},
	})
	if s.Last == nil || s.Last.ID != dead.ID || !s.OutSince.Equal(dead.Since) || len(s.Endpoints) != 2 {
		t.Errorf("the last of %d is %+v since %v, want the one that died", len(s.Endpoints), s.Last, s.OutSince)
	}
}
