package openconns

import (
	"fmt"
	"net/netip"
	"os"
)

// ListenAddrs returns the addresses at which sockets in the network namespace of a process accept TCP connections on a port.
func ListenAddrs(pid int, port uint16) (addrs []netip.Addr, err error) {
	for _, name := range []string{"tcp", "tcp6"} {
		f, err := os.Open(fmt.Sprintf("/proc/%d/net/%s", pid, name))
		if name == "tcp6" && os.IsNotExist(err) { // The system has no IPv6.
			break
		}
		if err != nil {
			return nil, err
		}
		sockets, err := socketsOf(f, port)
		_ = f.Close()
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", f.Name(), err)
		}
		for _, s := range sockets {
			if s.state == tcpListen {
				addrs = append(addrs, s.local)
			}
		}
	}
	return addrs, nil
}
