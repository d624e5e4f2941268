package main

import (
	"fmt"
	"io"
	"net/netip"
	"slices"

	"github.com/rollcall-fleet/rollcall/eds"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/sys/localaddr"
)

// missingAddresses returns the listeners' IP addresses that this machine lacks. With ip_nonlocal_bind, which rollcall init
// sets, listening there succeeds, so nothing else would reveal a typo. Such an address is never refused, not even by
// --check, because a floating address or that of a VPN may come later.
func missingAddresses(listeners ...netip.AddrPort) (missing []netip.Addr) {
	for _, listener := range listeners {
		addr := listener.Addr().Unmap()
		if addr.IsValid() && !addr.IsUnspecified() && !slices.Contains(missing, addr) && !localaddr.Has(addr) {
			missing = append(missing, addr)
		}
	}
	return missing
}

const missingAddressAdvice = "correct the address, unless it comes later, as that of a VPN can"

func warnAboutMissingEDSAddresses(o eds.Options) {
	for _, addr := range missingAddresses(o.HTTP, o.XDS, o.Gossip, o.ConsulHTTP, o.DNS.Address) {
		o.Logger.Warn("this machine does not have an address to listen on, so nothing can connect there",
			"address", addr, "do", missingAddressAdvice)
	}
}

func warnAboutMissingEnvoyAddresses(o envoy.Options, out io.Writer) {
	listeners := []netip.AddrPort{o.Listener, o.Admin}
	if o.HTTPS != nil {
		listeners = append(listeners, o.HTTPS.Redirect)
	}
	for _, l := range o.TCP {
		listeners = append(listeners, l.Address)
	}
	for _, addr := range missingAddresses(listeners...) {
		fmt.Fprintf(out, "rollcall: this machine does not have the address %s, so nothing can connect to Envoy there: %s\n",
			addr, missingAddressAdvice)
	}
}
