package history

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestEachEnvoyHasItsOwnEntriesWhichOutliveARestart(t *testing.T) {
	db := openDB(t, filepath.Join(t.TempDir(), "db"))
	quiet := client.StateChange{At: epoch, Kind: KindEnvoy, Envoy: "quiet@10.0.0.7:443", State: Failing}
	noisy := client.StateChange{At: epoch, Kind: KindEnvoy, Envoy: "noisy@10.0.0.8:443", State: Exited}
	pending := append([]client.StateChange{quiet}, slices.Repeat([]client.StateChange{noisy}, 2*maxEntriesPerSubject)...)
	h := open(t, db)
	h.EnvoyChanges = func() []client.StateChange {
		changes := pending
		pending = nil
		return changes
	}
	stop := run(h)
	stop()

	restarted := open(t, db)
	restarted.Record(web(), epoch)
	list := restarted.List(Query{})
	if len(list) != maxEntriesPerSubject+1 || list[len(list)-1].Envoy != quiet.Envoy {
		t.Errorf("the history is %q", lines(list))
	}
}
