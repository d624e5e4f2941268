package calls

import (
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/localaddr"
)

const (
	// enabledLink exists while Unit is enabled.
	enabledLink  = "/etc/systemd/system/multi-user.target.wants/" + Unit + ".service"
	probeTimeout = 3 * time.Second

	// Envoy answers the target * without choosing a route, and envoyconfig keeps it out of the access log.
	// The request is written out, because packages that must not depend on net/http import this one.
	probeRequest   = "OPTIONS * HTTP/1.1\r\nHost: rollcall-probe.invalid\r\nConnection: close\r\n\r\n"
	responsePrefix = "HTTP/"
)

// IsDown reports whether calls are turned on for this machine, but their Envoy does not respond.
func IsDown(ctx context.Context) bool {
	if _, err := os.Lstat(enabledLink); err != nil {
		return false
	}
	if !localaddr.IsAssigned(netip.MustParseAddr(IP)) { // A connection attempt would leave the machine.
		return true
	}
	return !Responds(ctx, Listener)
}

// Responds reports whether the Envoy at addr answers a request. A connection alone proves nothing, because the kernel
// accepts it even for a frozen process.
func Responds(ctx context.Context, addr string) bool {
	conn, err := (&net.Dialer{Timeout: probeTimeout}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(probeTimeout)); err != nil {
		return false
	}
	if _, err := io.WriteString(conn, probeRequest); err != nil {
		return false
	}
	start, err := io.ReadAll(io.LimitReader(conn, int64(len(responsePrefix))))
	return err == nil && string(start) == responsePrefix
}
