package eds

import (
	"context"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/checkpoint"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/timeseries"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/database"
)

// openTimeSeries creates the component that keeps the last hour of statistics for each service, and the one that writes
// outages to disk.
func openFigures(opts Options, db database.Transactor, unreadable func(kind string), reports *loadstats.Table, others *peers.Peers, pool *gossip.Pool) (*timeseries.Figures, []part, error) {
	outages := checkpoint.NewOutages(db, unreadable, opts.Logger)
	past, err := outages.Recall()
	if err != nil {
		return nil, nil, err
	}
	f := timeseries.New(timeseries.Options{
		Take: reports.Take, Servers: others.Alive, Ask: pool.Ask, MaxFailed: opts.MaxFailed, Past: past, Keep: outages.Update,
	})
	return f, []part{
		{name: "outages", run: outages.Run},
		{name: "figures", run: f.Run, follow: f.Update, answer: func(_ context.Context, question []byte) ([]byte, bool) { return f.Answer(question) }},
	}, nil
}
