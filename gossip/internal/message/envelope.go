package message

import (
	"crypto/ed25519"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/google/uuid"
)

// signedMarker is the first byte of a signed envelope. It is followed by the sender's 8-byte sequence number, a 64-byte
// Ed25519 signature, and the message. The signature also covers the fleet's name and the receiver's ID.
const signedMarker = 0xE5

const (
	envelopeSize     = 1 + 8 + ed25519.SignatureSize
	replayWindowSize = 256  // How far one sender's messages may be reordered.
	maxReplaySenders = 1024 // Limit on the senders that have a replay window.
)

// Errors that Open returns in addition to those of Decode.
var (
	ErrUnsigned = errors.New("message is not signed with the EDS servers' key, see --eds-pub")
	ErrReplayed = errors.New("message was received before")
)

// IsServerOnly reports whether only an EDS server may send this kind of message. That is the default. The exceptions
// are the kinds that ordinary members need to send.
func (k Kind) IsServerOnly() bool {
	switch k {
	case DirectUpdate, StillAlive, Crashes, Challenge, ChallengeReply, KeyAnswer, LinkAccept, RelayAck, Leave, LeaveAnswer:
		return false
	default:
		return true
	}
}

// Envelopes signs outgoing messages, and verifies incoming ones and rejects replays. The zero value does neither.
type Envelopes struct {
	Fleet      string
	Self       uuid.UUID
	SigningKey ed25519.PrivateKey // Nil unless this is an EDS server with a signing key.
	// Returns the EDS servers' current public keys. If it is nil or returns none, every member is trusted.
	TrustedKeys func() []ed25519.PublicKey

	mu   sync.Mutex
	seq  uint64                   // Sequence number of the last signed message.
	seen map[uuid.UUID]recentSeqs // Replay windows by sender.
}

// Seal encodes m for sending to receiver, and signs it if it is a server-only message and there is a signing key.
func (e *Envelopes) Seal(receiver uuid.UUID, m Message) []byte {
	inner := m.Encode()
	if e.SigningKey == nil || !m.Kind.IsServerOnly() {
		return inner
	}
	e.mu.Lock()
	e.seq++
	seq := e.seq
	e.mu.Unlock()
	b := binary.BigEndian.AppendUint64(append(make([]byte, 0, envelopeSize+len(inner)), signedMarker), seq)
	b = append(b, ed25519.Sign(e.SigningKey, e.signedBytes(receiver, seq, inner))...)
	return append(b, inner...)
}

// signedBytes returns the bytes that a signature covers. They include the receiver's ID, which is new on every start,
// so a message for an earlier process cannot be replayed to this one.
func (e *Envelopes) signedBytes(receiver uuid.UUID, seq uint64, inner []byte) []byte {
	b := fmt.Appendf(nil, "rollcall message 1\x00%d\x00%s", len(e.Fleet), e.Fleet)
	b = binary.BigEndian.AppendUint64(append(b, receiver[:]...), seq)
	return append(b, inner...)
}

// Open decodes a received message. It returns an error if the message lacks a required signature or is a replay.
func (e *Envelopes) Open(b []byte) (Message, error) {
	var trusted []ed25519.PublicKey
	if e.TrustedKeys != nil {
		trusted = e.TrustedKeys()
	}
	if len(b) == 0 || b[0] != signedMarker {
		m, err := Decode(b)
		if err == nil && len(trusted) > 0 && m.Kind.IsServerOnly() {
			return m, ErrUnsigned
		}
		return m, err
	}
	if len(b) < envelopeSize {
		return Message{}, fmt.Errorf("signed message is %d bytes long", len(b))
	}
	seq, signature, inner := binary.BigEndian.Uint64(b[1:]), b[9:envelopeSize], b[envelopeSize:]
	m, err := Decode(inner)
	if err != nil || len(trusted) == 0 {
		return m, err
	}
	covered := e.signedBytes(e.Self, seq, inner)
	if !slices.ContainsFunc(trusted, func(k ed25519.PublicKey) bool {
		return ed25519.Verify(k, covered, signature)
	}) {
		return m, ErrUnsigned
	}
	if !e.markSeen(m.Sender, seq) {
		return m, ErrReplayed
	}
	return m, nil
}

// markSeen records a sender's sequence number, and reports whether it is new.
func (e *Envelopes) markSeen(sender uuid.UUID, seq uint64) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	wouldOverflow := len(e.seen) >= maxReplaySenders && e.seen[sender] == nil
	if e.seen == nil || wouldOverflow {
		// Resetting is safe, because only a holder of the EDS servers' key can get this far.
		e.seen = make(map[uuid.UUID]recentSeqs)
	}
	r, ok := e.seen[sender].add(seq)
	e.seen[sender] = r
	return ok
}

// recentSeqs is a replay window: the highest sequence numbers received from one sender, sorted.
type recentSeqs []uint64

// add inserts seq and reports whether it is new. A number that is older than everything in a full window counts as a
// replay.
func (r recentSeqs) add(seq uint64) (recentSeqs, bool) {
	i, found := slices.BinarySearch(r, seq)
	if found || (i == 0 && len(r) == replayWindowSize) {
		return r, false
	}
	r = slices.Insert(r, i, seq)
	if len(r) > replayWindowSize {
		r = slices.Delete(r, 0, 1)
	}
	return r, true
}
