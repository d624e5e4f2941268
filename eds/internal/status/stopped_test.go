package status

import (
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

func inputWithStoppedService(hold time.Duration) Input {
	return Input{Now: now, Snapshot: settled(registry.Service{
		Name:        "web",
		Last:        endpoint("10.0.0.1:80", registry.StateLeft, false),
		OutSince:    now,
		RequestHold: registry.RequestHold{Until: now.Add(hold), Length: hold},
	})}
}

func TestAStoppedServiceIsDescribedByTheServerThatHasItsEnvoy(t *testing.T) {
	for hold, ending := range map[time.Duration]string{0: "", 30 * time.Second: "; requests will wait for up to 30s"} {
		in := inputWithStoppedService(hold)
		idle := ReportOf(in)
		in.Envoys = []ledger.Envoy{{All: true, CanHold: true, Services: []ledger.Progress{{Name: "web"}}}}
		for _, reports := range [][]Report{{idle, ReportOf(in)}, {ReportOf(in), idle}} {
			notes := MergeReports(reports, nil).Notes
			if len(notes) != 1 || notes[0].Then != "" || !strings.HasSuffix(notes[0].Text, " ago"+ending) {
				t.Errorf("with a hold of %v, the notes are %+v", hold, notes)
			}
		}
	}
}
