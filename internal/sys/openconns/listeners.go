package openconns

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
)

// Listeners returns the addresses of the listening TCP sockets in this network namespace. The key is what a link to the
// socket in /proc/PID/fd points to.
func Listeners() (map[string]netip.AddrPort, error) {
	const localColumn, stateColumn, inodeColumn = 1, 3, 9
	listeners := make(map[string]netip.AddrPort)
	for _, name := range []string{"tcp", "tcp6"} {
		table, err := os.ReadFile("/proc/self/net/" + name) // #nosec G304 -- The names are constants.
		if name == "tcp6" && os.IsNotExist(err) {           // The system has no IPv6.
			break
		}
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(string(table)) {
			columns := strings.Fields(line)
			if len(columns) <= inodeColumn || columns[stateColumn] != tcpListen {
				continue
			}
			addr, err := parseKernelAddr(columns[localColumn])
			if err != nil {
				return nil, fmt.Errorf("read /proc/self/net/%s: %w", name, err)
			}
			listeners["socket:["+columns[inodeColumn]+"]"] = addr
		}
	}
	return listeners, nil
}
