package checkpoint

import (
	"log/slog"

	"github.com/rollcall-fleet/rollcall/eds/internal/dataloss"
	"github.com/rollcall-fleet/rollcall/internal/database"
)

// NewDataLoss returns a Map for what is known about the age of the database, and about the data that it lacks.
func NewDataLoss(db database.Transactor, unreadable func(kind string), logger *slog.Logger) *Map[dataloss.Record] {
	return newMap(db, database.Table[dataloss.Record]{Bucket: "data_loss"}, UnreadableLoss, unreadable, logger)
}
