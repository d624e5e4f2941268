package checkpoint

import (
	"log/slog"

	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/internal/database"
)

// NewAgents returns a Map for the agents that are expected to be running, by member ID.
func NewAgents(db database.Transactor, unreadable func(kind string), logger *slog.Logger) *Map[observed.AgentRecord] {
	return newMap(db, database.Table[observed.AgentRecord]{Bucket: "agents"}, UnreadableMember, unreadable, logger)
}

// NewEmptyServices returns a Map for the services that have lost their last endpoint.
func NewEmptyServices(db database.Transactor, unreadable func(kind string), logger *slog.Logger) *Map[observed.EmptyService] {
	return newMap(db, database.Table[observed.EmptyService]{Bucket: "empty services"}, UnreadableLoss, unreadable, logger)
}
