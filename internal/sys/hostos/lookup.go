package hostos

import (
	"context"
	"errors"
	"net"
	"net/netip"
)

// LookupNetIP is like net.Resolver.LookupNetIP. A simulated machine has no DNS, so its lookups fail.
func (o OS) LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error) {
	if o.sim != nil {
		return nil, errors.ErrUnsupported
	}
	return net.DefaultResolver.LookupNetIP(ctx, network, host)
}
