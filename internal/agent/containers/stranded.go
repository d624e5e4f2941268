package containers

import (
	"cmp"
	"slices"
	"time"
)

const (
	// strandedAfter is how long after the engine's return a container may take to start again. A restart policy needs a
	// few seconds, and so does a systemd unit or a scheduler that owns the container.
	strandedAfter = 30 * time.Second
	// lastExitsWindow is how long before the engine's end an exit that has no other explanation is attributed to it.
	lastExitsWindow = 5 * time.Second
)

// Stranded describes a container that stopped with its engine, and that nothing has started again.
type Stranded struct {
	Container     string
	Services      []string
	RestartPolicy string    // Such as "no" or "on-failure".
	Since         time.Time // When the agent lost the engine.
}

// seenContainer is a container that the agent has seen running, and that still exists.
type seenContainer struct {
	Stranded             // Since is zero unless the container may have stopped with the engine.
	diedAt     time.Time // When its latest run ended.
	wasStopped bool      // Whether the engine has reported a completed request to stop its latest run.
	dueAt      time.Time // When it is reported as stranded. Zero until the engine has returned.
}

func (c *seenContainer) isSuspect() bool { return !c.Since.IsZero() }

func (c *seenContainer) isDue(now time.Time) bool { return !c.dueAt.IsZero() && !now.Before(c.dueAt) }

func (c *seenContainer) clearSuspicion() { c.Since, c.dueAt = time.Time{}, time.Time{} }

// strandedLog finds the stranded containers. It is only kept in memory, so a reboot leaves nothing to report. The zero
// value is ready to use.
type strandedLog struct {
	byID map[string]*seenContainer
}

// recordRunning notes that c is running. A container that the agent sees for the first time may replace a stranded one.
func (l *strandedLog) recordRunning(c *container) {
	if l.byID == nil {
		l.byID = make(map[string]*seenContainer)
	}
	seen := &seenContainer{
		Container:     c.name(),
		Services:      ServicesOf(c.Config.Labels),
		RestartPolicy: cmp.Or(c.HostConfig.RestartPolicy.Name, "no"),
	}
	if l.byID[c.ID] == nil {
		if old := l.findReplaced(seen.Stranded); old != nil {
			old.clearSuspicion()
		}
	}
	l.byID[c.ID] = seen
}

// findReplaced returns the suspect whose place a new container takes, or nil. That is the suspect with the same name, or
// else the first of the same service. It is only one, because the service would still lack the other copies.
func (l *strandedLog) findReplaced(added Stranded) (replaced *seenContainer) {
	isShared := func(service string) bool { return slices.Contains(added.Services, service) }
	for _, c := range l.byID {
		if !c.isSuspect() {
			continue
		}
		if c.Container == added.Container {
			return c
		}
		isFirst := replaced == nil || c.Container < replaced.Container
		if isFirst && slices.ContainsFunc(c.Services, isShared) {
			replaced = c
		}
	}
	return replaced
}

func (l *strandedLog) recordEvent(e event) {
	c := l.byID[e.Actor.ID]
	if c == nil {
		return
	}
	switch e.Action {
	case "die", "died":
		c.diedAt = time.Unix(0, e.TimeNano)
	case "stop":
		c.wasStopped = true
	case "destroy", "remove":
		delete(l.byID, e.Actor.ID)
	}
}

// recordEngineLoss suspects the containers that may have stopped with the engine. running has those whose exit the engine
// has not confirmed.
//
// Docker sends the same events for its own shutdown as for docker stop. But it closes its socket first, so it confirms
// none of those exits, however long the shutdown takes. A confirmed exit is suspect only if it came just before the
// loss and without a request to stop, as when the runtime below the engine exits first.
func (l *strandedLog) recordEngineLoss(running map[string]*containerState, now time.Time) {
	for id, c := range l.byID {
		hasJustDied := !c.wasStopped && now.Sub(c.diedAt).Abs() < lastExitsWindow
		if !c.isSuspect() && (running[id] != nil || hasJustDied) {
			c.Since = now.UTC()
		}
		if !c.isDue(now) {
			c.dueAt = time.Time{}
		}
	}
}

// recordListing takes the engine's list of all containers, which also shows that the engine has returned.
func (l *strandedLog) recordListing(list []containerSummary, now time.Time) {
	kept := make(map[string]*seenContainer, len(l.byID))
	for _, listed := range list {
		c := l.byID[listed.ID]
		if c == nil {
			continue
		}
		kept[listed.ID] = c
		switch {
		case listed.isActive():
			c.clearSuspicion()
		case c.isSuspect() && c.dueAt.IsZero():
			c.dueAt = now.Add(strandedAfter)
		}
	}
	l.byID = kept
}

// list returns the stranded containers, sorted by name.
func (l *strandedLog) list(now time.Time) (all []Stranded) {
	for _, c := range l.byID {
		if c.isDue(now) {
			all = append(all, c.Stranded)
		}
	}
	slices.SortFunc(all, func(a, b Stranded) int { return cmp.Compare(a.Container, b.Container) })
	return all
}
