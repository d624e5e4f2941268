package provision

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/internal/sys/retransmit"
)

// kernelNotes returns the kernel settings to recommend for a machine that runs Envoy. init does not apply them, because
// they change how the connections of every other process behave.
func kernelNotes(kernel retransmit.Kernel) []string {
	if !kernel.NeedsFewerRetries() {
		return nil
	}
	const path = "/etc/sysctl.d/60-rollcall.conf"
	commands := []string{
		fmt.Sprintf("echo net.ipv4.tcp_retries2=%d >%s", retransmit.RecommendedRetries, path),
		"sysctl -p " + path,
	}
	return []string{"Before Linux 6.15, a request to a machine that loses power can hang for 16 minutes. To limit that to " +
		"30 s, for all of this machine's TCP connections, run:" + indent(commands)}
}
