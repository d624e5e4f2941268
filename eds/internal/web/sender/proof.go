package sender

import (
	"context"
	"net"
	"net/http"
	"net/netip"
)

// prover is an agent's tunnel, which knows the additional addresses that the agent has proved to belong to its machine.
type prover interface{ HasProved(addr netip.Addr) bool }

type proverKey struct{}

// WithTunnel lets the requests on an agent's tunnel register the addresses that the agent has proved. Use it in the
// ConnContext of an http.Server.
func WithTunnel(ctx context.Context, c net.Conn) context.Context {
	if p, ok := c.(prover); ok {
		return context.WithValue(ctx, proverKey{}, p)
	}
	return ctx
}

func hasProved(r *http.Request, addr netip.Addr) bool {
	p, ok := r.Context().Value(proverKey{}).(prover)
	return ok && p.HasProved(addr)
}
