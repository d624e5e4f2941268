package provision

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/sys/openconns"
)

// listener is a listening TCP socket on this machine.
type listener struct {
	addr    netip.AddrPort
	pid     string // Empty if the process is not visible.
	program string
	unit    string // The service that the process belongs to, without ".service". It may be empty.
}

// readListeners ignores errors in the files of a process, because it can exit at any time.
func readListeners() ([]listener, error) {
	sockets, err := openconns.Listeners()
	if err != nil {
		return nil, err
	}
	var listeners []listener
	links, _ := filepath.Glob("/proc/[0-9]*/fd/*") // The pattern is valid.
	for _, link := range links {
		target, _ := os.Readlink(link)
		if addr, ok := sockets[target]; ok {
			listeners = append(listeners, describeListener(addr, filepath.Dir(filepath.Dir(link))))
			delete(sockets, target)
		}
	}
	for _, addr := range sockets {
		listeners = append(listeners, listener{addr: addr})
	}
	return listeners, nil
}

// describeListener reads a process's directory in /proc.
func describeListener(addr netip.AddrPort, dir string) listener {
	program, _ := os.ReadFile(dir + "/comm")  // #nosec G304 -- The directory is in /proc.
	groups, _ := os.ReadFile(dir + "/cgroup") // #nosec G304 -- The directory is in /proc.
	l := listener{addr: addr, pid: filepath.Base(dir), program: client.Printable(strings.TrimSpace(string(program)))}
	for group := range strings.Lines(string(groups)) {
		if unit, ok := strings.CutSuffix(filepath.Base(group), ".service\n"); ok {
			l.unit = unit
		}
	}
	return l
}

// checkFree returns an error if a process outside unit holds addr.
func checkFree(listeners []listener, unit string, addr netip.AddrPort) error {
	for _, l := range listeners {
		overlaps := l.addr.Addr() == addr.Addr() || l.addr.Addr().IsUnspecified() || addr.Addr().IsUnspecified()
		if l.addr.Port() == addr.Port() && overlaps && l.unit != unit {
			return fmt.Errorf("port %d is in use by %s, but %s needs it: %s", addr.Port(), l.holder(), unit, l.advice(unit))
		}
	}
	return nil
}

func (l listener) holder() string {
	switch {
	case l.pid == "":
		return "a process that is not visible here"
	case l.unit == "":
		return fmt.Sprintf("%s (process %s)", l.program, l.pid)
	default:
		return fmt.Sprintf("%s (process %s, %s.service)", l.program, l.pid, l.unit)
	}
}

// advice says how to make room for unit. Only the EDS server's ports are a matter of choice, because callers expect Envoy's.
func (l listener) advice(unit string) string {
	advice := "stop it, or move it to another port"
	if slices.Contains([]string{"docker-proxy", "dockerd", "conmon", "rootlessport"}, l.program) {
		advice = "publish the container on another port (`docker ps` or `podman ps` shows which one it is)"
	}
	if unit == "rollcall-eds" {
		advice += ", or give the EDS server another port (see docs/troubleshooting.md#port-8080-is-in-use)"
	}
	return advice
}
