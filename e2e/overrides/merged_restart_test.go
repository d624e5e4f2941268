package overrides

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// A server can stop after it has saved the removal of a registration, but before it has saved the endpoint's new state.
// The window is short, so the test produces that database by putting the earlier states back.
func TestMergedAddressStaysOutIfItsRegistrationIsRemovedJustBeforeTheServerStops(t *testing.T) {
	harness.Parallel(t)
	const forget = time.Second
	h := harness.New(t)
	server := h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	kept, registered := h.AddUpstream(), h.AddUnregisteredApp()
	h.Request(http.StatusOK, http.MethodPut, registrationPath(h, registered), "")
	h.AwaitUpstreams(kept, registered)
	h.Request(http.StatusCreated, http.MethodPost, "/edsservice/"+h.Service+"?wait=acked",
		localfleet.HostList(registered.Port))
	must.NoError(t, server.Stop(harness.Context(t)))
	restoreStates := backUpStates(t, harness.DatabaseOf(h))

	server = h.AddEDS()
	h.AwaitWords("1/1", "hosts", h.Service) // Envoy has acknowledged this server's endpoints.
	h.Request(http.StatusNoContent, http.MethodDelete, registrationPath(h, registered), "")
	registered.Kill()
	must.NoError(t, server.Stop(harness.Context(t)))
	restoreStates()

	time.Sleep(forget) // The server must be down for longer than it lists a removed registration.
	h.AddEDS("--forget", forget.String())
	h.AwaitWords("1/1", "hosts", h.Service)
	h.AwaitServedCount(h.Service, 1)
	assertServedOnlyWhileListening(t, h, kept, registered)
}

// backUpStates reads the endpoints' states from a stopped server's database, and returns a function that writes them back.
func backUpStates(t *testing.T, path string) (restore func()) {
	transact := func(fn func(*bbolt.Tx) error) {
		db := must.Get(bbolt.Open(path, 0o600, &bbolt.Options{Timeout: time.Minute}))(t)
		defer db.Close()
		must.NoError(t, db.Update(fn))
	}
	table := database.Table[json.RawMessage]{Bucket: "states"}
	states := make(map[string]json.RawMessage)
	transact(func(tx *bbolt.Tx) error {
		return table.Read(tx, func(id string, state json.RawMessage) error {
			states[id] = state
			return nil
		}, func(err error) { t.Error(err) })
	})
	if len(states) == 0 {
		t.Fatal("the server has saved no states")
	}
	return func() { transact(func(tx *bbolt.Tx) error { return table.Write(tx, states, nil) }) }
}
