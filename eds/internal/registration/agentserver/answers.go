package agentserver

import (
	"net/netip"
	"sync"

	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// answersMost is how many may wait beside those about the endpoints that an agent may bring.
const answersMost = 10_000

// answers are what an agent is to hear. It may read slowly: of each address, what was said last counts.
type answers struct {
	out agentproto.Writer

	saying sync.Mutex // guards the fields below
	order  []netip.AddrPort
	next   map[netip.AddrPort]agentproto.Said
	busy   bool // a goroutine writes them
}

// say answers about an endpoint. It does not wait for the agent; one that reads nothing is given up.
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

// write writes what is to be said.
func (a *agent) write() {
	for {
		a.saying.Lock()
		if len(a.order) == 0 {
			a.busy, a.order, a.next = false, nil, make(map[netip.AddrPort]agentproto.Said) // a map does not shrink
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
