package eds

import (
	"context"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/checkpoint"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/outcomes"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/timeseries"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/database"
)

// openTimeSeries creates the component that keeps the last hour of statistics for each service, and the one that writes
// outages to disk.
func openTimeSeries(
	opts Options,
	db database.Transactor,
	onUnreadable func(kind string),
	reports *loadstats.Table,
	callers *outcomes.Tracker,
	otherServers *peers.Peers,
	pool *gossip.Pool,
) (*timeseries.Store, []component, error) {
	outages := checkpoint.NewOutages(db, onUnreadable, opts.Logger)
	priorOutages, err := outages.Load()
	if err != nil {
		return nil, nil, err
	}
	store := timeseries.New(timeseries.Options{
		TakeRequests: reports.DrainCounts,
		TakeCallers:  callers.CloseInterval,
		Servers:      otherServers.Alive,
		QueryPeer:    pool.Ask,
		MaxFailed:    opts.MaxFailed,
		PastOutages:  priorOutages,
		SaveOutages:  outages.Update,
	})
	return store, []component{
		{name: "outages", run: outages.Run},
		{
			name:        "figures",
			run:         store.Run,
			onSnapshot:  store.Update,
			onPeerQuery: func(_ context.Context, query []byte) ([]byte, bool) { return store.Answer(query) },
		},
	}, nil
}
