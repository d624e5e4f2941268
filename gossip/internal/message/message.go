// Package message defines the direct messages that members send each other in addition to gossip: their kinds, their
// encoding, and the envelope in which an EDS server signs them. Package gossip is its only caller.
// design/wire-formats.md specifies the layout.
//
// All signing happens in envelope.go. A kind is reserved for EDS servers unless [Kind.IsServerOnly] lists it as an
// exception, so new kinds are signed by default. The signature covers a sequence number and the receiver's ID, which is
// new on every start. A sliding window can therefore detect replays without relying on clocks.
package message

import (
	"errors"
	"fmt"

	"github.com/google/uuid"
)

// Sizes, in bytes.
const (
	MaxSize = 1 << 10 // Limit for an ordinary message.
	// Limit for bulk messages between EDS servers. An operator's list of endpoints can be long.
	MaxShareSize = 4 << 20
	HeadSize     = 1 + 2*len(uuid.UUID{}) // The kind and the two IDs that precede the body.
)

// Kind is the first byte of a direct message, which is sent as a memberlist user message. It is followed by the 16-byte
// ID of the member that the message concerns, the sender's 16-byte ID, and a body that depends on the kind. Changing a
// message's format requires a new kind. Members ignore kinds that they do not know.
type Kind byte

const (
	// Missing tells a member that the sender considers it dead. It has no body.
	Missing Kind = 1
	// DirectUpdate carries the sender's metadata, ahead of gossip.
	DirectUpdate Kind = 2
	// Receipt tells a member how far its announcement has propagated. See fleet.Receipt.
	Receipt Kind = 3
	// Share carries replicated state between two EDS servers. The body is opaque to this package.
	Share Kind = 4
	// StillAlive tells whichever member is at the receiving address that the sender is alive. The body is the sender's
	// gossip address.
	StillAlive Kind = 5
	// Crashes tells an EDS server about the crashes of the sender's application. The body is a fleet.Crashes in JSON.
	Crashes Kind = 6

	// Challenge asks a member to echo the body, a nonce, to the sender immediately.
	Challenge Kind = 0x40
	// ChallengeReply is the reply to a Challenge.
	ChallengeReply Kind = 0x41
	// KeyQuery asks a member to list or change its gossip keys. The body is a gossip.KeyQuery.
	KeyQuery Kind = 0x42
	// KeyAnswer is the reply to a KeyQuery. The body is a gossip.KeyAnswer.
	KeyAnswer Kind = 0x43
	// LinkOffer asks a member whether it accepts links. The body is a nonce to echo.
	LinkOffer Kind = 0x44
	// LinkAccept is the reply to a LinkOffer from a member that accepts links.
	LinkAccept Kind = 0x45
	// RelayRequest asks a member to challenge another one. The body is a nonce and the other member's ID.
	RelayRequest Kind = 0x46
	// RelayAck reports that the other member answered the challenge. The body is the request's nonce.
	RelayAck Kind = 0x47
	// ServerQuery is a query to another EDS server. The body is a nonce and the question.
	ServerQuery Kind = 0x48
	// ServerAnswer is the reply to a ServerQuery. The body is the query's nonce and the answer.
	ServerAnswer Kind = 0x49
	// Leave asks a member to tell the pool that the sender has left. The body is a nonce and the sender's final
	// metadata.
	Leave Kind = 0x4A
	// LeaveAnswer is the reply to a Leave. The body is the request's nonce, followed by 1 if the member agrees or 0 if
	// it is leaving too.
	LeaveAnswer Kind = 0x4B
)

// Known reports whether this version understands the kind.
func (k Kind) Known() bool {
	inFirstBlock := k >= Missing && k <= Crashes
	inSecondBlock := k >= Challenge && k <= LeaveAnswer
	return inFirstBlock || inSecondBlock
}

// isBulk reports whether messages of this kind may be as large as MaxShareSize.
func (k Kind) isBulk() bool { return k == Share || k == ServerQuery || k == ServerAnswer }

// ErrUnknownKind is returned for a kind of message that a later version introduced.
var ErrUnknownKind = errors.New("message is of an unknown kind")

// Message is a direct message from one member to another. Member is the member that it concerns, which is usually the
// receiver.
type Message struct {
	Kind           Kind
	Member, Sender uuid.UUID
	Body           []byte
}

// Encode returns the unsigned wire form of m.
func (m Message) Encode() []byte {
	b := append(make([]byte, 0, HeadSize+len(m.Body)), byte(m.Kind))
	b = append(b, m.Member[:]...)
	b = append(b, m.Sender[:]...)
	return append(b, m.Body...)
}

// Decode parses an unsigned message. The returned Body aliases b.
func Decode(b []byte) (Message, error) {
	switch {
	case len(b) == 0:
		return Message{}, errors.New("message is empty")
	case len(b) > MaxSize && (!Kind(b[0]).isBulk() || len(b) > MaxShareSize):
		return Message{}, fmt.Errorf("message of kind %d is %d bytes long, which exceeds the limit", b[0], len(b))
	}
	m := Message{Kind: Kind(b[0])}
	if !m.Kind.Known() {
		return Message{}, ErrUnknownKind
	}
	if len(b) < HeadSize || (m.Kind == Missing && len(b) != HeadSize) {
		return Message{}, fmt.Errorf("message of kind %d is %d bytes long", m.Kind, len(b))
	}
	copy(m.Member[:], b[1:])
	copy(m.Sender[:], b[1+len(m.Member):])
	m.Body = b[HeadSize:]
	return m, nil
}
