package checkpoint

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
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
type Map[V comparable] struct {
	db         database.Transactor
	table      database.Table[V]
	kind       string
	unreadable func(kind string)
	logger     *slog.Logger
	latest     latest.Value[map[string]V]
	stored     map[string]V // What is on disk. Load fills it, and then only Run uses it.
}

// NewNames returns a Map from DNS names to services, so that a restart does not give a name to a different service.
func NewNames(db database.Transactor, unreadable func(kind string), logger *slog.Logger) *Map[string] {
	return newMap(db, database.Table[string]{Bucket: "names"}, UnreadableName, unreadable, logger)
}

// NewOutages returns a Map for outages that have ended.
func NewOutages(db database.Transactor, unreadable func(kind string), logger *slog.Logger) *Map[client.Outage] {
	return newMap(db, database.Table[client.Outage]{Bucket: "outages"}, UnreadableOutage, unreadable, logger)
}

// NewLosses returns a Map for the endpoints that services have lost. Values are compared by pointer, so a changed Loss
// must be a new one.
func NewLosses(db database.Transactor, unreadable func(kind string), logger *slog.Logger) *Map[*observed.Loss] {
	return newMap(db, database.Table[*observed.Loss]{Bucket: "losses"}, UnreadableLoss, unreadable, logger)
}

func newMap[V comparable](
	db database.Transactor,
	table database.Table[V],
	kind string,
	unreadable func(kind string),
	logger *slog.Logger,
) *Map[V] {
	return &Map[V]{
		db:         db,
		table:      table,
		kind:       kind,
		unreadable: unreadable,
		logger:     logthrottle.Logger(logger),
		latest:     latest.New[map[string]V](),
		stored:     make(map[string]V),
	}
}

// Load returns the map that was saved before the restart, skipping unreadable records.
func (m *Map[V]) Load() (map[string]V, error) {
	err := m.db.View(func(tx *bbolt.Tx) error {
		return m.table.Read(tx, func(key string, v V) error {
			m.stored[key] = v
			return nil
		}, func(err error) {
			m.logger.Warn("ignoring a record that cannot be read from disk", "kind", m.kind, "err", err)
			m.unreadable(m.kind)
		})
	})
	if err != nil {
		return nil, fmt.Errorf("read the %s from disk: %w", m.table.Bucket, err)
	}
	return maps.Clone(m.stored), nil
}

// Update passes the current map to Run. It never blocks, and the map must not be modified afterwards.
func (m *Map[V]) Update(all map[string]V) { m.latest.Put(all) }

// Run saves each update until ctx is done, including one that is waiting at that time.
func (m *Map[V]) Run(ctx context.Context) {
	var current map[string]V
	var retry <-chan time.Time // Set after a failed write.
	for {
		select {
		case <-ctx.Done():
			if len(m.latest) == 0 {
				return
			}
			current = <-m.latest
		case current = <-m.latest:
		case <-retry:
		}
		retry = nil
		if err := m.write(current); err != nil {
			m.logger.Warn("records could not be saved for the next start: check the disk of --data-dir",
				"kind", m.kind, "err", err)
			retry = time.After(saveInterval)
		}
	}
}

// write stores the differences between current and what is on disk.
func (m *Map[V]) write(current map[string]V) error {
	put, remove := make(map[string]V), []string(nil)
	for key, v := range current {
		if prev, known := m.stored[key]; !known || prev != v {
			put[key] = v
		}
	}
	for key := range m.stored {
		if _, known := current[key]; !known {
			remove = append(remove, key)
		}
	}
	if len(put)+len(remove) == 0 {
		return nil
	}
	if err := m.db.Update(func(tx *bbolt.Tx) error { return m.table.Write(tx, put, remove) }); err != nil {
		return err
	}
	m.stored = current
	return nil
}
