// Package calls has the names and addresses of the Envoy through which a machine's applications call services. rollcall init
// --calls turns that Envoy on. The files in packaging/calls and its two systemd units repeat these values.
//
// The addresses are link-local and the same on every machine, so one Compose file works everywhere, without a DNS server.
package calls

import (
	"fmt"
	"net/netip"
)

const (
	// Unit runs the Envoy. Whether it is enabled is the only record of whether calls are turned on.
	Unit = "rollcall-calls"
	// NetworkUnit holds the addresses, and the firewall rules that keep other machines away from them.
	NetworkUnit = "rollcall-calls-network"
	// NodeID distinguishes this Envoy from the Envoy that rollcall-envoy runs on the same machine.
	NodeID = "calls"

	// IP is the address for HTTP and gRPC. The firewall rules redirect all of its TCP ports to Listener.
	IP = "169.254.80.80"
	// DatabaseIP is the address for other protocols. Its ports are not redirected, because they select the service.
	DatabaseIP = "169.254.80.81"
	// Listener is where the Envoy accepts requests.
	Listener = IP + ":18080"
	// Admin is the address of the Envoy's admin interface.
	Admin = "127.0.0.1:9911"
)

// CheckTCP returns an error unless this Envoy can safely forward TCP connections from addr. Other machines could reach most
// addresses, and connections to IP would end up at Listener.
func CheckTCP(addr netip.AddrPort) error {
	if addr.Addr().String() == DatabaseIP || addr.Addr().IsLoopback() {
		return nil
	}
	return fmt.Errorf("tcp listener %s: the Envoy for calls forwards TCP only from %s or loopback: use %[2]s:%d",
		addr, DatabaseIP, addr.Port())
}
