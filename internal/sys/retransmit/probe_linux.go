package retransmit

import (
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Probe describes the TCP stack that this process and its children use. It tries the option instead of comparing
// versions, because distributions backport features and sandboxes withhold them.
func Probe() Kernel { return Kernel{HasCap: acceptsCap(), Retries: readRetries()} }

func acceptsCap() bool {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_RTO_MAX_MS, CapMillis) == nil
}

// readRetries returns net.ipv4.tcp_retries2, which also applies to IPv6, or zero if it cannot be read.
func readRetries() int {
	text, err := os.ReadFile("/proc/sys/net/ipv4/tcp_retries2")
	if err != nil {
		return 0
	}
	retries, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return 0
	}
	return retries
}
