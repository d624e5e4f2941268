package gossip

import (
	"net/netip"
	"testing"
	"time"

	"github.com/google/uuid"
)

func TestAddressProofIsLimitedToItsAgentAndExpires(t *testing.T) {
	var proofs addressProofs
	now, agent, other := time.Now(), uuid.New(), uuid.New()
	first := netip.MustParseAddr("10.0.0.1")
	addr := first
	for range maxProofsPerAgent {
		proofs.add(addressProof{agent, addr}, now)
		addr = addr.Next()
	}
	if !proofs.has(addressProof{agent, first}, now) || proofs.has(addressProof{other, first}, now) {
		t.Error("the proof does not apply to exactly the agent that made it")
	}
	if proofs.add(addressProof{agent, addr}, now) || !proofs.add(addressProof{other, addr}, now) {
		t.Error("the limit does not apply to exactly the agent that has reached it")
	}
	later := now.Add(proofLifetime + time.Second)
	if proofs.has(addressProof{agent, first}, later) || !proofs.add(addressProof{agent, addr}, later) {
		t.Error("the proofs have not expired")
	}
}
