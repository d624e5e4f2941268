package healthcheck

import (
	"net/netip"
	"strings"
	"time"
)

// An EDS server cannot reach an application that listens only on loopback, so the agent on that machine runs its
// checks. The agent keeps a POST request to LoopbackPath open in its tunnel. The server writes a LoopbackRequest for
// each check, and the agent answers with a LoopbackReply, each as one line of JSON. The agent also sends an empty
// LoopbackReply every HeartbeatInterval, which tells the server that requests from that machine get through.
const (
	LoopbackPath      = "/machine/checks"
	HeartbeatInterval = time.Second
)

// LoopbackRequest asks an agent to run one check.
type LoopbackRequest struct {
	ID   uint64 `json:"id"` // Never zero.
	Spec Spec   `json:"spec"`
}

// LoopbackReply is the result of the LoopbackRequest with the same ID, or a heartbeat if ID is zero.
type LoopbackReply struct {
	ID     uint64 `json:"id,omitempty"`
	Result Result `json:"result,omitzero"`
}

// IsLoopback reports whether host, a name or an IP address, can only mean the local machine.
func IsLoopback(host string) bool {
	addr, err := netip.ParseAddr(host)
	isLoopbackIP := err == nil && addr.Unmap().IsLoopback()
	return isLoopbackIP || strings.EqualFold(host, "localhost")
}
