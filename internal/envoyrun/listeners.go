package envoyrun

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strings"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/envoyadmin"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/handover"
)

// flagAddress is an address on which Envoy listens, with the flag that sets it.
type flagAddress struct {
	flag string
	addr netip.AddrPort
}

// callerAddresses returns the addresses on which Envoy accepts callers.
func callerAddresses(o envoy.Options) []flagAddress {
	addresses := []flagAddress{{"--listen", o.Listener}}
	if o.HTTPS != nil && o.HTTPS.Redirect.IsValid() {
		addresses = append(addresses, flagAddress{"--redirect", o.HTTPS.Redirect})
	}
	for _, l := range o.TCP {
		addresses = append(addresses, flagAddress{"--tcp", l.Address})
	}
	return addresses
}

// warnOfSharedPorts reports the addresses on which another Envoy listens. That is no error, because users may replace an
// Envoy by starting the next one first.
func warnOfSharedPorts(log io.Writer, o envoy.Options) {
	for _, a := range callerAddresses(o) {
		if handover.WouldSharePort(a.addr) {
			fmt.Fprintf(log, "rollcall: %s %s is already in use, probably by another Envoy, and each will get some of the "+
				"connections: unless you want that, stop the other process or choose another address\n", a.flag, a.addr)
		}
	}
}

// checkAddressesFree calls checkAddressFree for each of Envoy's addresses.
func checkAddressesFree(o envoy.Options) error {
	var errs []error
	for _, a := range append(callerAddresses(o), flagAddress{"--admin", o.Admin}) {
		errs = append(errs, checkAddressFree(a.flag, a.addr))
	}
	return errors.Join(errs...)
}

// checkAddressFree returns an error if Envoy cannot listen on the address given by flag. Another Envoy's listener is no
// obstacle, because Envoys share their addresses.
func checkAddressFree(flag string, addr netip.AddrPort) error {
	if err := handover.CheckPort(addr); err != nil {
		return opterr.ListenError(flag, addr, err)
	}
	return nil
}

// listenerError explains why Envoy is not listening on the address given by flag.
func listenerError(flag string, addr netip.AddrPort) error {
	return cmp.Or(checkAddressFree(flag, addr), fmt.Errorf("envoy has not opened %s %s: see its log above", flag, addr))
}

// checkPlainListener returns an error if an Envoy without HTTPS has only its TCP listeners, as when the EDS servers send none.
func checkPlainListener(ctx context.Context, admin string, o envoy.Options) error {
	if o.HTTPS != nil {
		return nil
	}
	list, err := envoyadmin.Get(ctx, admin, "/listeners")
	if err != nil {
		return fmt.Errorf("list Envoy's listeners: %w", err)
	}
	internal := strings.Count(list, "::envoy://") // The stand-in for held requests has no socket.
	tcp := len(o.TCP) + strings.Count(list, envoyconfig.TCPCallsListenerName+"::")
	if strings.Count(list, "\n")-internal <= tcp {
		return listenerError("--listen", o.Listener)
	}
	return nil
}
