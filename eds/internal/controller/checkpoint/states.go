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

var stateTable = database.Table[state]{Bucket: "states"} // by the id of a member with an endpoint

// UnreadableState is the kind of a state that cannot be read.
const UnreadableState = "state"

// States keeps on disk since when each endpoint is in its state, and the departed members that died, or for
// which a service without any endpoint in service is known. It writes once a second.
type States struct {
	db         database.Transactor
	unreadable func(kind string)
	logger     *slog.Logger
	latest     latest.Value[*registry.Snapshot]
	stored     map[uuid.UUID]state // written by Recall, then owned by Run
	failing    bool                // the last write was in vain
}

// state is the form on disk.
type state struct {
	State  string        `json:"State"`
	Since  time.Time     `json:"Since"`
	Served bool          `json:"Served,omitempty"`
	Member *fleet.Member `json:"Member,omitempty"` // a departed one
}

func (s state) same(o state) bool {
	return s.State == o.State && s.Served == o.Served && s.Since.Equal(o.Since) && (s.Member == nil) == (o.Member == nil) && (s.Member == nil || s.Member.Equal(o.Member))
}

// NewStates returns States that have read nothing.
func NewStates(db database.Transactor, unreadable func(kind string), logger *slog.Logger) *States {
	return &States{db: db, unreadable: unreadable, logger: logger, latest: latest.New[*registry.Snapshot](), stored: make(map[uuid.UUID]state)}
}

// Recall returns the states from before a restart, and the members that had left or died by
// then. What cannot be read is skipped.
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

// Update hands over a Snapshot. It never blocks.
func (s *States) Update(snap *registry.Snapshot) { s.latest.Put(snap) }

// Run writes until ctx ends. Before gossip has settled, and while this server may be
// partitioned, what is on disk is worth more.
func (s *States) Run(ctx context.Context) {
	var snap *registry.Snapshot
	var again <-chan time.Time // after a write that failed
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

// statesOf lists what is worth keeping of a Snapshot.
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
	for _, svc := range snap.Services { // last, since there may be many
		for _, h := range svc.Departed {
			if h.IsDown() {
				add(h, true)
			}
		}
	}
	return all
}

// write writes what changed, and reports whether that went well.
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
