package status_test

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/status"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

func containerNotes(now time.Time, unserved ...agentproto.UnservedContainer) []client.Finding {
	agent := observed.AgentReport{IP: netip.MustParseAddr("10.0.0.7")}
	agent.Name, agent.Unserved = "web-1", unserved
	notes := status.Evaluate(status.Input{Now: now, Snapshot: new(registry.Snapshot), Agents: []observed.AgentReport{agent}}).Notes
	return slices.DeleteFunc(notes, func(f client.Finding) bool { return f.Kind != string(finding.KindContainer) })
}

func TestContainerThatIsMerelyStartingGetsNoNote(t *testing.T) {
	now := time.Now()
	notes := containerNotes(now,
		agentproto.UnservedContainer{Container: "starting", Since: now},
		agentproto.UnservedContainer{Container: "refused", Since: now, Refused: true},
		agentproto.UnservedContainer{Container: "stuck", Since: now.Add(-time.Minute)})
	if len(notes) != 2 || notes[0].Name != "web-1/refused" || notes[1].Name != "web-1/stuck" {
		t.Errorf("the notes are %+v", notes)
	}
}

func TestManyUnservedContainersAreCounted(t *testing.T) {
	var all []agentproto.UnservedContainer
	for i := range 60 {
		all = append(all, agentproto.UnservedContainer{Container: strconv.Itoa(i), Refused: true})
	}
	notes := containerNotes(time.Now(), all...)
	if len(notes) != 51 || !strings.HasPrefix(notes[50].Text, "10 more containers are not served") {
		t.Errorf("there are %d notes, and the last is %+v", len(notes), notes[len(notes)-1])
	}
}
