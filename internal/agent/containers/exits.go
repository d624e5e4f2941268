package containers

import (
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// RecentStart is how long after its start a container counts as new, and so as a possible replacement for another.
const RecentStart = 5 * time.Minute

// MaxExits limits how many exits the agent remembers.
const MaxExits = 256

// Exit describes how one run of a container with rollcall labels ended.
type Exit struct {
	Instance  string // See Endpoint.Instance.
	Container string // The container's name.
	Services  []string
	Code      int // The exit code. It is 0 if the engine has not reported one.
	// Stopped is true if the container was told to stop. The engine may report that only after the exit.
	Stopped bool

	stopSignal string // The STOPSIGNAL of its image.
}

func exitOf(c *container) Exit {
	// This is the only sign of a completed stop that Podman 4.3 gives. A process that dies of SIGTERM, and a JVM that handles
	// it, exit with 128 plus its number. SIGKILL proves nothing, because the kernel also sends it when memory runs out.
	wasTerminated := c.State.Pid == 0 && c.State.ExitCode == 128+int(unix.SIGTERM)
	return Exit{
		Instance:   c.instance(),
		Container:  c.name(),
		Services:   ServicesOf(c.Config.Labels),
		Code:       c.State.ExitCode,
		Stopped:    c.wasStopped || wasTerminated,
		stopSignal: c.Config.StopSignal,
	}
}

// exitOfRemoved describes a container that no longer exists, from the event about its start.
func exitOfRemoved(start event) Exit {
	return Exit{
		Instance:  start.container() + " " + time.Unix(0, start.TimeNano).UTC().Format(time.RFC3339Nano),
		Container: start.Actor.Attributes["name"],
		Services:  ServicesOf(start.Actor.Attributes),
	}
}

// exitLog holds the latest MaxExits exits, oldest first.
type exitLog struct {
	list     []Exit
	revision int // Increases with each change of list.
}

// add records an exit. If the exit is already known, it merges the two reports, because the kernel and the engine each
// report the same exit.
func (l *exitLog) add(e Exit) {
	if len(e.Services) == 0 {
		return
	}
	i := slices.IndexFunc(l.list, func(known Exit) bool { return known.Instance == e.Instance })
	if i < 0 {
		l.list = append(l.list[max(0, len(l.list)+1-MaxExits):], e)
		l.revision++
		return
	}
	known := &l.list[i]
	addsStop := e.Stopped && !known.Stopped
	addsCode := e.Code != 0 && e.Code != known.Code
	if addsStop || addsCode {
		known.Stopped = known.Stopped || e.Stopped
		known.Code = max(known.Code, e.Code)
		l.revision++
	}
}

// markStopped records a request to stop a container at the given time. It finds the container's latest run that had
// started by then, and marks its exit as deliberate if isDeliberate returns true for it.
func (l *exitLog) markStopped(id string, at time.Time, isDeliberate func(Exit) bool) {
	for _, e := range slices.Backward(l.list) {
		if exitedID, started := SplitInstance(e.Instance); exitedID == id && !at.Before(started) {
			e.Stopped = isDeliberate(e)
			l.add(e)
			return
		}
	}
}

// markSignalled is like markStopped for a signal, which may or may not be one that stops the container.
func (l *exitLog) markSignalled(id string, signal int, at time.Time) {
	l.markStopped(id, at, func(e Exit) bool { return isStopSignal(signal, e.stopSignal) })
}
