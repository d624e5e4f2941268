package history

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

type fakeAbsences struct {
	current []client.StateChange
	isBack  bool
}

func (f *fakeAbsences) Current(time.Time) []client.StateChange { return f.current }
func (f *fakeAbsences) HasReturned(client.StateChange) bool    { return f.isBack }

func TestAbsenceIsRecordedOnceAndEndsOnlyWithAReturn(t *testing.T) {
	db := openDB(t, filepath.Join(t.TempDir(), "db"))
	lost := []client.StateChange{
		{At: epoch, Kind: KindServer, Server: "10.0.0.2:7946", State: Lost},
		{At: epoch, Kind: KindServer, Server: "10.0.0.3:7946", State: Lost},
		{At: epoch, Kind: KindEnvoy, Envoy: "edge@10.0.0.7", State: Lost},
	}
	for _, step := range []struct {
		what   string
		source fakeAbsences
		want   []string
	}{
		{"a loss", fakeAbsences{current: lost}, []string{Lost, Lost, Lost}},
		{"the same loss", fakeAbsences{current: lost}, []string{Lost, Lost, Lost}},
		{"a dismissal", fakeAbsences{}, []string{Lost, Lost, Lost}},
		{"two returns", fakeAbsences{current: lost[:1], isBack: true}, []string{Recovered, Recovered, Lost, Lost, Lost}},
		{"another loss", fakeAbsences{current: lost[:2]}, []string{Lost, Recovered, Recovered, Lost, Lost, Lost}},
	} {
		h := open(t, db) // The server restarts before each step.
		h.Absences = &step.source
		h.recordAbsences(epoch.Add(time.Minute))
		h.recordAbsences(epoch.Add(time.Hour))
		stop := run(h)
		stop()
		var states []string
		for _, e := range h.List(Query{}) {
			states = append(states, e.State)
		}
		if !slices.Equal(states, step.want) {
			t.Fatalf("after %s, the states are %q, want %q", step.what, states, step.want)
		}
	}
}
