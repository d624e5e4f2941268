package run

import (
	"errors"
	"os"
	"strconv"
	"syscall"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/activation"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
)

// This file supports systemd's socket activation, which sd_listen_fds(3) describes. The sockets stay open in this process, so
// every start of the program inherits them under the same numbers.

const firstActivatedFD = 3

// countActivatedSockets returns the number of sockets that systemd has passed to this process.
func countActivatedSockets() int {
	if os.Getenv("LISTEN_PID") != strconv.Itoa(os.Getpid()) {
		return 0
	}
	count, _ := strconv.Atoi(os.Getenv("LISTEN_FDS")) // An invalid number means none.
	return count
}

// IsActivatedPort reports whether systemd has passed this process a socket with that port.
func IsActivatedPort(port uint16) bool {
	for i := range countActivatedSockets() {
		local, err := syscall.Getsockname(firstActivatedFD + i)
		if errors.Is(err, syscall.EBADF) { // LISTEN_FDS is too large.
			break
		}
		switch local := local.(type) {
		case *syscall.SockaddrInet4:
			if local.Port == int(port) {
				return true
			}
		case *syscall.SockaddrInet6:
			if local.Port == int(port) {
				return true
			}
		}
	}
	return false
}

// withActivatedSockets returns a command line that makes the program the addressee of this process's activated sockets. A
// program ignores them unless LISTEN_PID has its own process ID, which only the new process knows.
func withActivatedSockets(program []string) []string {
	if countActivatedSockets() <= 0 {
		return program
	}
	return append([]string{"/bin/sh", "-c", `LISTEN_PID=$$ exec "$@"`, "rollcall"}, program...)
}

// prepareActivation tells the EDS servers that the endpoint's socket is systemd's, and rejects the check tcp for it.
func (o *Options) prepareActivation() error {
	if !IsActivatedPort(o.Address.Port()) {
		return nil
	}
	if o.Health.Probe.Kind == fleet.ProbeTCP {
		return opterr.Errorf("with socket activation, %s accepts connections even while the program is down, so the check tcp "+
			"would always pass: set %s to a path, http, grpc or exec:COMMAND", o.Address, opterr.Name("Health"))
	}
	o.Service.Tags = activation.Mark(o.Service.Tags)
	return nil
}
