package status_test

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/status"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

func TestLabelMistakesOfAContainerShareOneNote(t *testing.T) {
	agent := observed.AgentReport{
		Name: "web-1",
		LabelMistakes: []agentproto.LabelMistake{
			{Container: "shop-1", Service: "shop", Reason: "first"},
			{Container: "shop-1", Service: "shop", Reason: "second"},
		}}
	notes := status.Evaluate(status.Input{Snapshot: new(registry.Snapshot), Agents: []observed.AgentReport{agent}}).Notes
	const want = "shop: container shop-1 on machine web-1: first; second"
	if len(notes) != 1 || notes[0].Kind != string(finding.KindLabel) || notes[0].Text != want {
		t.Errorf("the notes are %+v", notes)
	}
}
