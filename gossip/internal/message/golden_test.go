package message

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// Members of different versions read each other's messages.
func TestMessagesKeepTheirWireFormat(t *testing.T) {
	t.Parallel()
	key, _ := newKey(1)
	member, sender, receiver := uuid.UUID{1, 15: 2}, uuid.UUID{3, 15: 4}, uuid.UUID{5, 15: 6}
	plain, signing := Envelopes{Fleet: "rollcall"}, Envelopes{Fleet: "rollcall", SigningKey: key}
	var lines strings.Builder
	for k := range 256 {
		if kind := Kind(k); kind.Known() {
			m := Message{Kind: kind, Member: member, Sender: sender, Body: []byte("body")}
			fmt.Fprintf(&lines, "%x\n%x\n", plain.Seal(receiver, m), signing.Seal(receiver, m))
		}
	}
	golden.Check(t, "testdata/format.golden", lines.String())
}
