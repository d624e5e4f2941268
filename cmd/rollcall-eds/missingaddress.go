package main

import (
	"fmt"
	"io"
	"net/netip"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/eds"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func warnAboutMissingEDSAddresses(o eds.Options) {
	cli.WarnAboutMissingAddresses(o.Logger, o.HTTP, o.XDS, o.Gossip, o.ConsulHTTP, o.DNS.Address)
}

func warnAboutMissingEnvoyAddresses(o envoy.Options, out io.Writer) {
	listeners := []netip.AddrPort{o.Listener, o.Admin}
	if o.HTTPS != nil {
		listeners = append(listeners, o.HTTPS.Redirect)
	}
	for _, l := range o.TCP {
		listeners = append(listeners, l.Address)
	}
	for _, addr := range cli.MissingAddresses(listeners...) {
		fmt.Fprintf(out, "rollcall: this machine does not have the address %s, so nothing can connect to Envoy there: %s\n",
			addr, cli.MissingAddressAdvice)
	}
}
