package link

import (
	"errors"
	"io"
	"testing"

	"github.com/google/uuid"
)

// An attacker who relays the handshake could otherwise make the server mistake a member's link for a tunnel, which
// would replace the real tunnel.
func TestLinkHandshakeIsNotValidForATunnel(t *testing.T) {
	server, member := Identity{ID: uuid.UUID{1}, Keys: keys("0123456789abcdef")}, Identity{ID: uuid.UUID{2}, Keys: keys("0123456789abcdef")}
	for _, isLink := range []bool{false, true} {
		here, there := pair(t)
		go func() {
			if _, err := io.ReadFull(there, make([]byte, len(TunnelPreamble))); err != nil {
				return
			}
			if isLink {
				_, _ = member.Accept(there, everyone)
			} else {
				_, _ = member.AcceptTunnel(there, everyone)
			}
		}()
		if _, err := server.DialTunnel(here, member.ID); isLink != errors.Is(err, ErrKey) || (!isLink && err != nil) {
			t.Errorf("the member answered as for a link: %t, and DialTunnel = %v", isLink, err)
		}
	}
}
