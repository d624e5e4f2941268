package checkpoint

import (
	"log/slog"

	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/internal/database"
)

// NewServers returns a Map for the other EDS servers that were seen running, by member ID.
func NewServers(db database.Transactor, unreadable func(kind string), logger *slog.Logger) *Map[roster.Record] {
	return newMap(db, database.Table[roster.Record]{Bucket: "servers"}, UnreadableMember, unreadable, logger)
}
