// Package retransmit finds out how this machine can shorten TCP's wait for a peer that has vanished.
//
// Linux sends no keepalive probes while data is unacknowledged. It retransmits instead, with exponential backoff, and
// gives up after net.ipv4.tcp_retries2 attempts, which by default takes 16 minutes. The socket option TCP_RTO_MAX_MS
// caps the backoff, so that the same attempts take 15 s. Unlike TCP_USER_TIMEOUT, it spares a peer that is slow to read.
package retransmit

const (
	// CapMillis is the value for TCP_RTO_MAX_MS. It is the lowest that Linux accepts.
	CapMillis = 1000

	defaultRetries = 15
)

// Kernel describes the TCP stack of a network namespace.
type Kernel struct {
	HasCap  bool // Sockets accept TCP_RTO_MAX_MS, which arrived in Linux 6.15.
	Retries int  // The value of net.ipv4.tcp_retries2, or zero if it is unknown.
}

// ShouldCap reports whether it is safe to set TCP_RTO_MAX_MS. With fewer retries than the default, the cap would end
// connections during a network fault of a few seconds.
func (k Kernel) ShouldCap() bool { return k.HasCap && k.Retries >= defaultRetries }
