package cli

import (
	"log/slog"
	"net/netip"
	"slices"

	"github.com/rollcall-fleet/rollcall/internal/sys/localaddr"
)

// MissingAddresses returns the listeners' IP addresses that this machine lacks. With ip_nonlocal_bind, which rollcall init
// sets, listening there succeeds, so nothing else would reveal a typo. Such an address is never refused, not even by
// --check, because a floating address or that of a VPN may come later.
func MissingAddresses(listeners ...netip.AddrPort) (missing []netip.Addr) {
	for _, listener := range listeners {
		addr := listener.Addr().Unmap()
		if addr.IsValid() && !addr.IsUnspecified() && !slices.Contains(missing, addr) && !localaddr.Has(addr) {
			missing = append(missing, addr)
		}
	}
	return missing
}

// MissingAddressAdvice says what to do about an address that [MissingAddresses] returns.
const MissingAddressAdvice = "correct the address and restart, unless it comes later, as that of a VPN can"

// WarnAboutMissingAddresses logs a warning for each address that [MissingAddresses] returns.
func WarnAboutMissingAddresses(logger *slog.Logger, listeners ...netip.AddrPort) {
	for _, addr := range MissingAddresses(listeners...) {
		logger.Warn("this machine does not have an address to listen on, so nothing can connect there",
			"address", addr, "do", MissingAddressAdvice)
	}
}
