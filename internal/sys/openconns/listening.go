package openconns

import (
	"fmt"
	"os"
)

// IsListening reports whether a socket in the network namespace of a process accepts TCP connections on a port. A
// socket on a loopback address is ignored, because nothing outside the namespace can reach it.
func IsListening(pid int, port uint16) (bool, error) {
	for _, name := range []string{"tcp", "tcp6"} {
		f, err := os.Open(fmt.Sprintf("/proc/%d/net/%s", pid, name))
		if name == "tcp6" && os.IsNotExist(err) { // The system has no IPv6.
			break
		}
		if err != nil {
			return false, err
		}
		sockets, err := socketsOf(f, port)
		_ = f.Close()
		if err != nil {
			return false, fmt.Errorf("read %s: %w", f.Name(), err)
		}
		for _, s := range sockets {
			if s.state == tcpListen && !s.local.IsLoopback() {
				return true, nil
			}
		}
	}
	return false, nil
}
