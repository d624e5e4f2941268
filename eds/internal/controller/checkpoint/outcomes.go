package checkpoint

import (
	"log/slog"

	"github.com/rollcall-fleet/rollcall/eds/internal/reports/outcomes"
	"github.com/rollcall-fleet/rollcall/internal/database"
)

// NewOutcomes returns a Map for what the server has concluded from the outcomes of each service's requests.
func NewOutcomes(db database.Transactor, unreadable func(kind string), logger *slog.Logger) *Map[outcomes.Record] {
	return newMap(db, database.Table[outcomes.Record]{Bucket: "outcomes"}, UnreadableOutage, unreadable, logger)
}
