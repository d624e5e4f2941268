package checkpoint

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/limit/logthrottle"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// The kinds that a Map reports for records that it cannot decode.
const (
	UnreadableName   = "name"
	UnreadableOutage = "outage"
	UnreadableLoss   = "loss"
)

// Map persists a map that another component owns. The owner passes the whole map after each change, and Map writes the
// differences in the background.
type Kept[V comparable] struct {
	db         database.Transactor
	table      database.Table[V]
	kind       string
	unreadable func(kind string)
	logger     *slog.Logger
	latest     latest.Value[map[string]V]
	stored     map[string]V // What is on disk. Load fills it, and then only Run uses it.
}

// NewNames returns a Map from DNS names to services, so that a restart does not give a name to a different service.
func NewNames(db database.Transactor, unreadable func(kind string), logger *slog.Logger) *Kept[string] {
	return newKept(db, database.Table[string]{Bucket: "names"}, UnreadableName, unreadable, logger)
}

// NewOutages returns a Map for outages that have ended.
func NewOutages(db database.Transactor, unreadable func(kind string), logger *slog.Logger) *Kept[client.Outage] {
	return newKept(db, database.Table[client.Outage]{Bucket: "outages"}, UnreadableOutage, unreadable, logger)
}

// NewLosses returns a Map for the endpoints that services have lost. Values are compared by pointer, so a changed Loss
// must be a new one.
func NewLosses(db database.Transactor, unreadable func(kind string), logger *slog.Logger) *Kept[*status.Loss] {
	return newKept(db, database.Table[*status.Loss]{Bucket: "losses"}, UnreadableLoss, unreadable, logger)
}

func newKept[V comparable](db database.Transactor, table database.Table[V], kind string, unreadable func(kind string), logger *slog.Logger) *Kept[V] {
	return &Kept[V]{
		db: db, table: table, kind: kind, unreadable: unreadable, logger: logthrottle.Logger(logger), latest: latest.New[map[string]V](), stored: make(map[string]V),
	}
}

// Load returns the map that was saved before the restart, skipping unreadable records.
func (k *Kept[V]) Recall() (map[string]V, error) {
	err := k.db.View(func(tx *bbolt.Tx) error {
		return k.table.Read(tx, func(key string, v V) error {
			k.stored[key] = v
			return nil
		}, func(err error) {
			k.logger.Warn("ignoring a record that cannot be read from disk", "kind", k.kind, "err", err)
			k.unreadable(k.kind)
		})
	})
	if err != nil {
		return nil, fmt.Errorf("read the %s from disk: %w", k.table.Bucket, err)
	}
	return maps.Clone(k.stored), nil
}

// Update passes the current map to Run. It never blocks, and the map must not be modified afterwards.
func (k *Kept[V]) Update(all map[string]V) { k.latest.Put(all) }

// Run saves each update until ctx is done.
func (k *Kept[V]) Run(ctx context.Context) {
	var now map[string]V
	var again <-chan time.Time // Set after a failed write.
	for {
		select {
		case <-ctx.Done():
			return
		case now = <-k.latest:
		case <-again:
		}
		again = nil
		if err := k.write(now); err != nil {
			k.logger.Warn("records could not be saved for the next start: check the disk of --data-dir", "kind", k.kind, "err", err)
			again = time.After(memoryEvery)
		}
	}
}

// write stores the differences between current and what is on disk.
func (k *Kept[V]) write(now map[string]V) error {
	put, forget := make(map[string]V), []string(nil)
	for key, v := range now {
		if was, known := k.stored[key]; !known || was != v {
			put[key] = v
		}
	}
	for key := range k.stored {
		if _, known := now[key]; !known {
			forget = append(forget, key)
		}
	}
	if len(put)+len(forget) == 0 {
		return nil
	}
	if err := k.db.Update(func(tx *bbolt.Tx) error { return k.table.Write(tx, put, forget) }); err != nil {
		return err
	}
	k.stored = now
	return nil
}
