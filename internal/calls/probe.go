package calls

import (
	"context"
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
)

// IsDown reports whether calls are turned on for this machine, but their Envoy accepts no connection.
func IsDown(ctx context.Context) bool {
	if _, err := os.Lstat(enabledLink); err != nil {
		return false
	}
	if !localaddr.IsAssigned(netip.MustParseAddr(IP)) { // A connection attempt would leave the machine.
		return true
	}
	conn, err := (&net.Dialer{Timeout: probeTimeout}).DialContext(ctx, "tcp", Listener)
	if err != nil {
		return true
	}
	_ = conn.Close()
	return false
}
