package decide

import (
	"context"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Recall hands over since when endpoints are in their states, as another EDS server has it that did not restart. Any
// goroutine may call it.
func (l *Loop) Recall(ctx context.Context, states registry.PriorStates) {
	select {
	case l.states <- states:
	case <-ctx.Done():
	}
}

// recalled are the members of the pool, and those from before a restart that are not back
// yet: as lost ones, which are served again after one good answer. Those that had left or
// died by then are not probed, but their services stay known.
func (l *Loop) recalled(now time.Time) []*fleet.Member {
	members := l.Pool.Members()
	if l.settling.settled && now.Sub(l.started) >= l.Forget {
		l.remembered = nil
	}
	l.departed = slices.DeleteFunc(l.departed, func(m *fleet.Member) bool { return now.Sub(m.Since) >= l.Forget })
	if len(l.remembered)+len(l.departed) == 0 {
		return members
	}
	back := make(map[uuid.UUID]bool, len(members))
	for _, m := range members {
		back[m.ID] = true
	}
	isBack := func(m *fleet.Member) bool { return back[m.ID] }
	l.remembered, l.departed = slices.DeleteFunc(l.remembered, isBack), slices.DeleteFunc(l.departed, isBack)
	return slices.Concat(members, l.remembered, l.departed)
}

// forgets returns when the next of the members from before a restart is forgotten; zero if there
// is none. Gossip reports those of its own.
func (l *Loop) forgets() (next time.Time) {
	if l.settling.settled && len(l.remembered) > 0 {
		next = l.started.Add(l.Forget)
	}
	for _, m := range l.departed {
		next = sooner(next, m.Since.Add(l.Forget))
	}
	return next
}

// lost are members that gossip has not heard of since then.
func lost(members []*fleet.Member, since time.Time) []*fleet.Member {
	dead := make([]*fleet.Member, len(members))
	for i, m := range members {
		m := *m
		m.Liveness, m.Since = fleet.Dead, since
		dead[i] = &m
	}
	return dead
}
