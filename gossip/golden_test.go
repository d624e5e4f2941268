package gossip

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// A key rotation must work across members of different releases.
func TestKeyMessagesKeepTheirWireFormat(t *testing.T) {
	nonce := uuid.UUID{1, 15: 2}
	query := KeyQuery{Op: UseKey, Fingerprint: Fingerprint{3, 4}, nonce: nonce}
	answer := KeyAnswer{Keys: []Fingerprint{{5, 6}, {7, 8}}, Saved: SavedToFile, Problem: "disk"}
	golden.Check(t, "testdata/keys.golden", fmt.Sprintf("%x\n%x\n%x\n", KeyQuery{Op: ListKeys, nonce: nonce}.encode(), query.encode(), answer.encode(nonce)))
}

// EDS servers read the reports of members of other versions.
func TestReportsKeepTheirWireFormat(t *testing.T) {
	var lines strings.Builder
	for _, h := range []fleet.Health{fleet.Healthy, fleet.Unhealthy, fleet.Draining} {
		fmt.Fprintf(&lines, "%x\n", Report{Revision: 1 << 40, Health: h}.encode())
	}
	golden.Check(t, "testdata/reports.golden", lines.String())
}
