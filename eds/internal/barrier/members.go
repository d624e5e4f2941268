package barrier

import (
	"strings"
	"time"
)

// MemberDrain is what the clients that no server can reach mean for the drain of a gossip member.
//
// A member is connected to every EDS server, so the servers need not query each other about its drain. Each sends its own
// final receipt once its clients are done and WaitingFor is empty, and the member waits for the receipts of all of them.
// A client that moves between servers is not missed, because the server that it has left goes on waiting for it.
type MemberDrain struct {
	WaitingFor string // The gaps that hold back the final receipt. Empty if there are none.
	Warning    string // The gaps that the final receipt does not cover. Empty if there are none.
}

// JudgeMemberDrain applies WaitForFailover, the policy of every drain, to the current gaps of a service.
func (b Barrier) JudgeMemberDrain(service string) MemberDrain {
	gaps := b.Gaps(service)
	return MemberDrain{
		WaitingFor: strings.Join(gaps.holdingUp(WaitForFailover, time.Now()).Phrases(false), "; "),
		Warning:    gaps.Warning(),
	}
}
