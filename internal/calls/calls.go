// Package calls has the names and addresses of the Envoy through which a machine's applications call services. rollcall init
// --calls turns that Envoy on. The files in packaging/calls and its two systemd units repeat these values.
//
// The addresses are link-local and the same on every machine, so one Compose file works everywhere, without a DNS server.
package calls

import (
	"crypto/sha256"
	"encoding/binary"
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
	// DatabaseIP is the address for the tcp entries of the Envoy's file. Its ports are not redirected, because they select the service.
	DatabaseIP = "169.254.80.81"
	// Listener is where the Envoy accepts requests.
	Listener = IP + ":18080"
	// TCPListener is where the Envoy accepts connections to TCP services. The firewall rules redirect every result of
	// AddressOf to it.
	TCPListener = IP + ":18081"
	// Admin is the address of the Envoy's admin interface.
	Admin = "127.0.0.1:9911"
)

// AddressOf returns the address of a TCP service, from 169.254.81.0 to 169.254.95.254. A connection carries no name, and two
// databases often have the same port, so only the address can identify the service. Users' files have the result, so it
// must never change.
func AddressOf(service string) netip.Addr {
	const firstBlock, numAddresses = 81, 15*256 - 1
	sum := sha256.Sum256([]byte(service))
	n := binary.BigEndian.Uint32(sum[:]) % numAddresses
	return netip.AddrFrom4([4]byte{169, 254, firstBlock + byte(n/256), byte(n % 256)})
}

// CheckTCP returns an error unless this Envoy can safely forward TCP connections from addr. Other machines could reach most
// addresses, and connections to IP would end up at Listener.
func CheckTCP(addr netip.AddrPort) error {
	if addr.Addr().String() == DatabaseIP || addr.Addr().IsLoopback() {
		return nil
	}
	return fmt.Errorf("tcp listener %s: the Envoy for calls forwards TCP only from %s or loopback: use %[2]s:%d",
		addr, DatabaseIP, addr.Port())
}
