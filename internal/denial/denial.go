// Package denial encodes and decodes the reasons in a denied receipt that a member acts on.
//
// A receipt has no room for a code, because a 0.10.0 member shows all of its details to the user. The phrases here are
// therefore part of the wire format, and must not change.
package denial

import (
	"fmt"
	"net/netip"
	"strings"
)

// Kind is why an EDS server refuses to serve a member.
type Kind int

// The kinds of denial.
const (
	Other      Kind = iota // Any other reason, or none.
	Unanswered             // The member has not answered the server's challenges over UDP.
	Unlisted               // The server accepts only the services that have keys, and the member's service has none.
)

const (
	unansweredPhrase = "it has not answered this server at its gossip address"
	unlistedPhrase   = "has no key in --service-keys"
)

// UnansweredReason returns the reason of the kind Unanswered.
func UnansweredReason(gossip netip.AddrPort) string {
	return fmt.Sprintf("%s %s yet", unansweredPhrase, gossip)
}

// UnlistedReason returns the reason of the kind Unlisted.
func UnlistedReason(service string) string {
	return fmt.Sprintf("service %q %s, which rejects all services that it does not list", service, unlistedPhrase)
}

// KindOf decodes the reason in a receipt.
func KindOf(reason string) Kind {
	switch {
	case strings.Contains(reason, unansweredPhrase):
		return Unanswered
	case strings.Contains(reason, unlistedPhrase):
		return Unlisted
	default:
		return Other
	}
}
