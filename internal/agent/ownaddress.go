package agent

import (
	"context"
	"encoding/json"
	"net/http"
	"net/netip"
	"path"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto/regapi"
	"github.com/rollcall-fleet/rollcall/internal/sys/localaddr"
)

// proofTimeout is short, because a firewall may block the proof's connection. That must not delay the registration of
// an address that --allow-address permits without a proof.
const proofTimeout = time.Second

// proveFunc shows the connected EDS server that this machine has an address.
type proveFunc func(ctx context.Context, addr netip.Addr) error

// addressInPath returns the IP address in /register/SERVICE/IP:PORT, or the zero Addr for any other request.
func addressInPath(req *http.Request) netip.Addr {
	if !strings.HasPrefix(req.URL.Path, regapi.RegisterPath) {
		return netip.Addr{}
	}
	addr, _ := netip.ParseAddrPort(path.Base(req.URL.Path))
	return addr.Addr()
}

// addressInDefinition returns the IP address in the definition of a Consul service, or the zero Addr if it has none.
func addressInDefinition(body []byte) netip.Addr {
	var definition struct {
		Address string `json:"Address"`
	}
	_ = json.Unmarshal(body, &definition) // The EDS server explains what is wrong with it.
	addr, _ := netip.ParseAddr(strings.Trim(definition.Address, "[]"))
	return addr
}

// proveIfOwn lets an application register addr if it is one of this machine's addresses. The EDS server requires a
// proof of that. If the proof fails, the server's response tells the application what to do.
func (r *relay) proveIfOwn(ctx context.Context, target *relayTarget, addr netip.Addr) {
	if addr = addr.Unmap(); target.prove == nil || !addr.IsValid() || addr.IsLoopback() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, proofTimeout)
	defer cancel()
	if err := target.prove(ctx, addr); err != nil {
		r.logger.Debug("cannot prove that an address belongs to this machine", "address", addr, "err", err)
	}
}

// proverFor returns the proveFunc for an EDS server. The gossip address needs no proof, because the tunnel starts there.
func (r *reporter) proverFor(server *fleet.Member) proveFunc {
	return func(ctx context.Context, addr netip.Addr) error {
		if addr == r.pool.Self().Gossip.Addr() || !localaddr.IsAssigned(addr) {
			return nil
		}
		return r.pool.ProveAddress(ctx, server, addr)
	}
}
