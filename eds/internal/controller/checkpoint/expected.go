package checkpoint

import (
	"log/slog"

	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/internal/database"
)

// NewAgents returns a Map for the agents that are expected to be running, by member ID.
func NewAgents(db database.Transactor, unreadable func(kind string), logger *slog.Logger) *Map[status.AgentRecord] {
	return newMap(db, database.Table[status.AgentRecord]{Bucket: "agents"}, UnreadableMember, unreadable, logger)
}

// NewEmptyServices returns a Map for the services that have lost their last endpoint.
func NewEmptyServices(db database.Transactor, unreadable func(kind string), logger *slog.Logger) *Map[status.EmptyService] {
	return newMap(db, database.Table[status.EmptyService]{Bucket: "empty services"}, UnreadableLoss, unreadable, logger)
}
