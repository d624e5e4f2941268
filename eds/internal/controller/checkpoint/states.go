package checkpoint

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

var stateTable = database.Table[state]{Bucket: "states"} // Keyed by the ID of the endpoint's member.

// UnreadableState is the kind that is reported for a stored state that cannot be decoded.
const UnreadableState = "state"

// States saves each endpoint's state and the time when it entered that state. It also saves departed members that died,
// or that are the last trace of a service with no endpoints in service. It writes at most once a second.
type States struct {
	db         database.Transactor
	unreadable func(kind string)
	logger     *slog.Logger
	latest     latest.Value[*registry.Snapshot]
	stored     map[uuid.UUID]state // What is on disk. Load fills it, and then only Run uses it.
	failing    bool                // The last write failed.
}

// storedState is an endpoint's state on disk.
type state struct {
	State  string        `json:"State"`
	Since  time.Time     `json:"Since"`
	Served bool          `json:"Served,omitempty"`
	Member *fleet.Member `json:"Member,omitempty"` // Set only for a departed member.
}

func (s state) same(o state) bool {
	return s.State == o.State && s.Served == o.Served && s.Since.Equal(o.Since) && (s.Member == nil) == (o.Member == nil) && (s.Member == nil || s.Member.Equal(o.Member))
}

// NewStates returns an empty States. Call Load before Run.
func NewStates(db database.Transactor, unreadable func(kind string), logger *slog.Logger) *States {
	return &States{db: db, unreadable: unreadable, logger: logger, latest: latest.New[*registry.Snapshot](), stored: make(map[uuid.UUID]state)}
}

// Load returns the states from before the restart, and the members that had left or died by then. It skips unreadable
// records.
func (s *States) Recall() (past registry.PriorStates, departed []*fleet.Member, err error) {
	err = s.db.View(func(tx *bbolt.Tx) error {
		return stateTable.Read(tx, func(key string, was state) error {
			id, err := uuid.FromBytes([]byte(key))
			if err == nil {
				s.stored[id] = was
			}
			return err
		}, func(err error) {
			s.logger.Warn("ignoring the state of an endpoint that cannot be read from disk", "err", err)
			s.unreadable(UnreadableState)
		})
	})
	if err != nil {
		return nil, nil, fmt.Errorf("read the states of endpoints: %w", err)
	}
	past = make(registry.PriorStates, len(s.stored))
	for id, was := range s.stored {
		past[id] = registry.PriorState{State: was.State, Since: was.Since, Served: was.Served}
		if m := was.Member; m != nil && m.ID == id && m.Liveness != fleet.Alive {
			departed = append(departed, m)
		}
	}
	fleet.SortMembers(departed)
	return past, departed, nil
}

// Update passes a new Snapshot to Run. It never blocks.
func (s *States) Update(snap *registry.Snapshot) { s.latest.Put(snap) }

// Run saves states until ctx is done. It writes nothing before gossip has settled or while this server may be
// partitioned, because the saved states are then more accurate.
func (s *States) Run(ctx context.Context) {
	var snap *registry.Snapshot
	var again <-chan time.Time // Set after a failed write.
	for {
		select {
		case <-ctx.Done():
			return
		case snap = <-s.latest:
		case <-again:
		}
		again = nil
		if snap.Settled && !snap.Isolated && !s.write(statesOf(snap)) {
			again = time.After(memoryEvery)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(memoryEvery):
		}
	}
}

// statesOf returns the states in snap that should be saved.
func statesOf(snap *registry.Snapshot) map[uuid.UUID]state {
	all := make(map[uuid.UUID]state)
	add := func(h *registry.Endpoint, departed bool) {
		if h.ID == uuid.Nil || len(all) >= memoryMost {
			return
		}
		now := state{State: h.State, Since: h.Since, Served: h.Served}
		if departed {
			if m, known := snap.Member(h.ID); known && m.Liveness != fleet.Alive {
				now.Member = m
			}
		}
		all[h.ID] = now
	}
	for _, svc := range snap.Services {
		for _, h := range svc.Endpoints {
			add(h, svc.Last != nil)
		}
		if svc.Last != nil {
			add(svc.Last, true)
		}
	}
	for _, svc := range snap.Services { // Departed endpoints come last, because they could use up the limit.
		for _, h := range svc.Departed {
			if h.IsDown() {
				add(h, true)
			}
		}
	}
	return all
}

// write stores the differences between current and what is on disk, and reports whether it succeeded.
func (s *States) write(now map[uuid.UUID]state) bool {
	put, forget := make(map[string]state), []uuid.UUID(nil)
	for id, is := range now {
		if was, known := s.stored[id]; !known || !was.same(is) {
			put[string(id[:])] = is
		}
	}
	for id := range s.stored {
		if _, known := now[id]; !known {
			forget = append(forget, id)
		}
	}
	if len(put)+len(forget) == 0 {
		return true
	}
	err := s.db.Update(func(tx *bbolt.Tx) error { return stateTable.Write(tx, put, keys(forget)) })
	if (err != nil) != s.failing {
		if s.failing = err != nil; s.failing {
			s.logger.Warn("states of endpoints could not be saved for the next start: check the disk of --data-dir", "err", err)
		} else {
			s.logger.Info("states of endpoints are saved again")
		}
	}
	if err == nil {
		s.stored = now
	}
	return err == nil
}
