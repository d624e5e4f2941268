package agentserver

import (
	"net/netip"
	"sync"

	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// maxExtraReplies is how many replies may be queued for an agent, in addition to one for each endpoint that it may
// have.
const maxExtraReplies = 10_000

// replyQueue holds the replies that have not been written to an agent yet. The agent may read slowly, so replies are
// coalesced: only the latest for each address is kept.
type replyQueue struct {
	out agentproto.Writer

	replyMu sync.Mutex // Guards the fields below.
	order   []netip.AddrPort
	pending map[netip.AddrPort]agentproto.Reply
	writing bool // A goroutine is running writeReplies.
}

// reply queues a message about an endpoint without blocking. It disconnects an agent whose queue overflows.
func (a *agent) reply(msg agentproto.Reply) {
	a.replyMu.Lock()
	defer a.replyMu.Unlock()
	if _, queued := a.pending[msg.Addr]; !queued {
		a.order = append(a.order, msg.Addr)
	}
	a.pending[msg.Addr] = msg
	if len(a.pending) > a.MaxEndpoints+maxExtraReplies {
		a.cancel()
	} else if !a.writing {
		a.writing = true
		a.work.Go(a.writeReplies)
	}
}

// writeReplies writes queued replies until the queue is empty.
func (a *agent) writeReplies() {
	for {
		a.replyMu.Lock()
		if len(a.order) == 0 {
			// Replace the map, because maps never shrink.
			a.writing = false
			a.order = nil
			a.pending = make(map[netip.AddrPort]agentproto.Reply)
			a.replyMu.Unlock()
			return
		}
		addr := a.order[0]
		msg := a.pending[addr]
		a.order = a.order[1:]
		delete(a.pending, addr)
		a.replyMu.Unlock()
		if err := a.out.Write(msg); err != nil && a.ctx.Err() == nil {
			a.Logger.Debug("could not write a reply to an agent", "address", a.machineIP, "err", err)
			a.cancel()
		}
	}
}
