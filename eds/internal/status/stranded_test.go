package status_test

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/status"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

func TestNoteGivesAStrandedContainerAndItsPolicy(t *testing.T) {
	agent := observed.AgentReport{
		Name:     "web-1",
		Stranded: []agentproto.StrandedContainer{{Container: "shop-2", Service: "shop", RestartPolicy: "no"}}}
	got := status.Evaluate(status.Input{Snapshot: new(registry.Snapshot), Agents: []observed.AgentReport{agent}})
	const want = `shop: container shop-2 on machine web-1 stopped with its container engine, and its restart policy "no" ` +
		"has not brought it back; start, replace or remove it"
	if len(got.Notes) != 1 || got.Notes[0].Name != "web-1/shop-2" || got.Notes[0].Text != want {
		t.Errorf("the notes are %+v", got.Notes)
	}
}
