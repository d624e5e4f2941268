package checkpoint

import (
	"log/slog"

	"github.com/rollcall-fleet/rollcall/eds/internal/sitecheck"
	"github.com/rollcall-fleet/rollcall/internal/database"
)

// NewSites returns a Map for what the site checks have found, by host. Values are compared by pointer.
func NewSites(db database.Transactor, unreadable func(kind string), logger *slog.Logger) *Map[*sitecheck.Record] {
	return newMap(db, database.Table[*sitecheck.Record]{Bucket: "site checks"}, UnreadableOutage, unreadable, logger)
}
