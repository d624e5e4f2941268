package gossip

import (
	"errors"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
)

// MaxShare is the largest payload that [Pool.Share] can send, in bytes.
const MaxShare = message.MaxShareSize - message.HeadSize

var (
	errNotServer     = errors.New("only EDS servers may share state")
	errUnknownSender = fmt.Errorf("%w, and this sender is not known yet", errNotServer)
)

// Share sends b to another EDS server, over TCP to its gossip address. The receiver passes it to its [Options.Shared].
// Share returns an error if b could not be sent within the profile's TCP timeout (3 s for LAN). A nil error does not
// guarantee that the receiver processed it.
func (p *Pool) Share(m *fleet.Member, b []byte) error {
	if len(b) > MaxShare {
		return fmt.Errorf("share with %s: %d bytes, at most %d can be sent", m.ID, len(b), MaxShare)
	}
	if err := p.send(m, message.Message{
		Kind:   message.Share,
		Member: m.ID,
		Sender: p.id,
		Body:   b,
	}); err != nil {
		return fmt.Errorf("share with %s: %w", m.ID, err)
	}
	return nil
}

// onShare passes data from another EDS server to Options.Shared. It accepts data from a server that is considered dead,
// because that server may see this one recover first. It drops data from an unknown server, which has only just started
// and will share its full state once the two have met.
func (p *Pool) onShare(m message.Message) error {
	if !p.hasJoined() || p.shared == nil {
		return nil
	}
	from, err := p.otherServer(m.Sender)
	if err == nil {
		p.shared(from, slices.Clone(m.Body))
	}
	return err
}

// otherServer returns the member with this ID, or an error unless it is an EDS server other than this process.
func (p *Pool) otherServer(id uuid.UUID) (*fleet.Member, error) {
	m, ok := p.members.find(id)
	if !ok {
		return nil, fmt.Errorf("from %s: %w", id, errUnknownSender)
	}
	if m.Role != fleet.RoleEDS || m.Quarantine != "" || m.ID == p.id {
		return nil, fmt.Errorf("from %s: %w", id, errNotServer)
	}
	return m, nil
}

// find returns the member with this ID.
func (ms *memberTable) find(id uuid.UUID) (*fleet.Member, bool) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	r := ms.byName[id.String()]
	if r == nil {
		return nil, false
	}
	return r.Member, true
}
