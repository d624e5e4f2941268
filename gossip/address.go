package gossip

import (
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/localaddr"
)

const addressEvery = 10 * time.Second

// watchAddress warns while this machine lacks the address at which this member gossips: no other member can
// reach it then. An address that was another machine's from the start is that of a published port.
func (p *Pool) watchAddress() {
	addr := p.Self().Gossip.Addr()
	if addr.IsLoopback() || !localaddr.Has(addr) {
		return
	}
	tick := time.NewTicker(addressEvery)
	defer tick.Stop()
	for had := true; ; {
		select {
		case <-p.ctx.Done():
			return
		case <-tick.C:
		}
		switch has := localaddr.Has(addr); {
		case had && !has:
			p.log.Warn("this machine no longer has the gossip address, so that no member reaches it: start this process again with the present one", "gossip", addr)
			had = false
		case has && !had:
			p.log.Info("this machine has the gossip address again", "gossip", addr)
			had = true
		}
	}
}
