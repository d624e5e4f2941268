package gossip

import (
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/localaddr"
	"github.com/rollcall-fleet/rollcall/internal/util/periodic"
)

const addressCheckInterval = 10 * time.Second

// watchAddress logs a warning when this machine loses the IP address that this member gossips on, because no other
// member can reach it then. If the address did not belong to this machine at startup, it is assumed to be a published
// (translated) address and is not watched. Nor is the address of a custom transport, which need not be the kernel's.
func (p *Pool) watchAddress() {
	addr := p.Self().Gossip.Addr()
	_, usesSockets := p.transport.(*socketTransport)
	if !usesSockets || addr.IsLoopback() || !localaddr.Has(addr) {
		return
	}
	had := true
	periodic.Every(p.ctx, addressCheckInterval, func() {
		switch has := localaddr.Has(addr); {
		case had && !has:
			p.log.Warn("this machine no longer has the gossip address, so other members cannot reach it: "+
				"restart this process with the current address", "gossip", addr)
			had = false
		case has && !had:
			p.log.Info("this machine has the gossip address again", "gossip", addr)
			had = true
		}
	})
}
