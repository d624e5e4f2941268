package agentserver

import (
	"net/netip"
	"sync"

	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// maxExtraReplies is how many replies may be queued for an agent, in addition to one for each endpoint that it may
// have.
const answersMost = 10_000

// replyQueue holds the replies that have not been written to an agent yet. The agent may read slowly, so replies are
// coalesced: only the latest for each address is kept.
type answers struct {
	out agentproto.Writer

	saying sync.Mutex // Guards the fields below.
	order  []netip.AddrPort
	next   map[netip.AddrPort]agentproto.Said
	busy   bool // A goroutine is running writeReplies.
}

// reply queues a message about an endpoint without blocking. It disconnects an agent whose queue overflows.
func (a *agent) say(s agentproto.Said) {
	a.saying.Lock()
	defer a.saying.Unlock()
	if _, waits := a.next[s.Addr]; !waits {
		a.order = append(a.order, s.Addr)
	}
	a.next[s.Addr] = s
	if len(a.next) > a.Most+answersMost {
		a.end()
	} else if !a.busy {
		a.busy = true
		a.work.Go(a.write)
	}
}

// writeReplies writes queued replies until the queue is empty.
func (a *agent) write() {
	for {
		a.saying.Lock()
		if len(a.order) == 0 {
			// Replace the map, because maps never shrink.
			a.busy, a.order, a.next = false, nil, make(map[netip.AddrPort]agentproto.Said)
			a.saying.Unlock()
			return
		}
		addr := a.order[0]
		said := a.next[addr]
		a.order = a.order[1:]
		delete(a.next, addr)
		a.saying.Unlock()
		if err := a.out.Write(said); err != nil && a.ctx.Err() == nil {
			a.Logger.Debug("could not answer the agent of a machine", "address", a.from, "err", err)
			a.end()
		}
	}
}
