package registry

import (
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// minRestartGap is how much later a container's next run starts. The ports of one run are registered together.
const minRestartGap = time.Second

// containerID identifies a container across its restarts, each of which may publish it on another port.
type containerID struct {
	ip            netip.Addr
	machine, name string
}

func containerOf(e *Endpoint) containerID {
	return containerID{e.Addr.Addr(), e.Tags[agentproto.TagMachine], e.Tags[agentproto.TagContainer]}
}

// restartIndex finds the endpoints that restarted containers have left behind.
type restartIndex struct {
	ranked []rankedCandidate
	// When each container last started. It is built on first use, because most services have no dead container.
	lastStart map[containerID]time.Time
}

// isLeftBehind reports whether e is dead, and its container has been registered again since.
func (r *restartIndex) isLeftBehind(e *Endpoint) bool {
	if e.State != StateDead || e.Tags[agentproto.TagContainer] == "" {
		return false
	}
	if r.lastStart == nil {
		r.lastStart = make(map[containerID]time.Time)
		for _, cand := range r.ranked {
			if id := containerOf(cand.endpoint); cand.endpoint.Started.After(r.lastStart[id]) {
				r.lastStart[id] = cand.endpoint.Started
			}
		}
	}
	return r.lastStart[containerOf(e)].Sub(e.Started) >= minRestartGap
}
