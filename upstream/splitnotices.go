package upstream

import (
	"maps"
	"sync"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/splitnotice"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// splitNotices keeps the latest notice from each EDS server.
type splitNotices struct {
	changed latest.Signal // Set for each notice. It may be nil.

	mu       sync.Mutex
	byServer map[uuid.UUID]splitnotice.Notice
}

func newSplitNotices(changed latest.Signal) *splitNotices {
	return &splitNotices{changed: changed, byServer: make(map[uuid.UUID]splitnotice.Notice)}
}

// record stores a server's notice. At the limit, it first drops those of servers that are not among the members, which
// must be sorted by ID.
func (n *splitNotices) record(server uuid.UUID, notice splitnotice.Notice, members []*fleet.Member) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.byServer) >= maxReceipts {
		maps.DeleteFunc(n.byServer, func(id uuid.UUID, _ splitnotice.Notice) bool {
			_, isKnown := fleet.FindMember(members, id)
			return !isKnown
		})
	}
	n.byServer[server] = notice
	n.changed.Set()
}

// clear drops all notices. It is called when the member's ID changes, because no server would withdraw them.
func (n *splitNotices) clear() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.byServer)
}

// current returns the notice of an active EDS server, if there is one. A server that is gone cannot withdraw its notice.
func (n *splitNotices) current(members []*fleet.Member) splitnotice.Notice {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, m := range members {
		if notice := n.byServer[m.ID]; isActiveServer(m) && notice != (splitnotice.Notice{}) {
			return notice
		}
	}
	return splitnotice.Notice{}
}
