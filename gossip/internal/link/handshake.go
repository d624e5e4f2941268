package link

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"

	"github.com/google/uuid"
)

// Preamble is the first bytes of a link. A future version of the protocol must use a different final byte.
const Preamble = "ROLLCALL\x01"

const (
	idSize    = len(uuid.UUID{})
	nonceSize = 32
	macSize   = sha256.Size

	helloSize = len(Preamble) + 2*idSize + sha256.Size + nonceSize
	replySize = nonceSize + macSize
	proofSize = macSize + ed25519.SignatureSize
)

// These labels separate the domains of the MACs, the signature and the derived keys. Each is used once per stream.
const (
	labelMemberProof     = "rollcall link 1: the member has the key"
	labelServerProof     = "rollcall link 1: the server has the key"
	labelServerSignature = "rollcall link 1: the server is an EDS server"
	labelServerFrames    = "rollcall link 1: frames of the server"
	labelMemberFrames    = "rollcall link 1: frames of the member"
)

// Errors for a rejected handshake.
var (
	ErrKey           = errors.New("the peer has none of this pool's keys")
	ErrFleet         = errors.New("the peer belongs to another fleet")
	ErrID            = errors.New("the stream is for another member")
	ErrUnknownServer = errors.New("the peer is not an EDS server in the pool")
	ErrSignature     = errors.New("the peer did not sign with the EDS servers' key")
)

// Identity holds the credentials of the local end of a link (a connection from an EDS server to a member) or a tunnel
// (a connection in the other direction).
//
// The handshake has three messages: the server's hello, the member's reply, and the server's proof. Each side proves
// that it has a gossip key by sending a MAC of the transcript, which is the hello followed by the member's nonce. The
// same transcript yields the keys that encrypt the stream.
type Identity struct {
	Fleet string
	ID    uuid.UUID
	// Keys returns the pool's gossip keys, primary first. Without keys, streams are not protected.
	Keys       func() [][]byte
	SigningKey ed25519.PrivateKey // SigningKey is the EDS servers' private key, or nil.
	// TrustedKeys returns the EDS servers' current public keys. If it is nil or returns none, no signature is required.
	TrustedKeys func() []ed25519.PublicKey
}

// Dial performs the EDS server's side of the handshake with member. The caller must set a deadline on conn, and close
// it if Dial fails.
func (i Identity) Dial(conn net.Conn, member uuid.UUID) (*Conn, error) {
	return i.dial(conn, member, Preamble)
}

// dial performs the server's side of the handshake. The proofs cover the preamble, so a proof for a link is not valid
// for a tunnel, and vice versa.
func (i Identity) dial(conn net.Conn, member uuid.UUID, preamble string) (*Conn, error) {
	fleetHash := sha256.Sum256([]byte(i.Fleet))
	transcript := slices.Concat([]byte(preamble), i.ID[:], member[:], fleetHash[:], newNonce())
	if _, err := conn.Write(transcript); err != nil {
		return nil, err
	}
	reply := make([]byte, replySize)
	if _, err := io.ReadFull(conn, reply); err != nil {
		return nil, fmt.Errorf("read the answer: %w", err)
	}
	transcript = append(transcript, reply[:nonceSize]...)
	key, ok := i.findKey(transcript, reply[nonceSize:])
	if !ok {
		return nil, ErrKey
	}
	signature := make([]byte, ed25519.SignatureSize)
	if i.SigningKey != nil {
		signature = ed25519.Sign(i.SigningKey, append([]byte(labelServerSignature), transcript...))
	}
	if _, err := conn.Write(append(computeMAC(key, labelServerProof, transcript), signature...)); err != nil {
		return nil, err
	}
	return newConn(conn, member, key, transcript, labelServerFrames, labelMemberFrames)
}

// Accept performs the member's side of the handshake, after the caller has read the preamble from conn. isKnownServer
// reports whether an ID belongs to an EDS server in the pool. The caller must set a deadline on conn, and close it if
// Accept fails.
func (i Identity) Accept(conn net.Conn, isKnownServer func(server uuid.UUID) bool) (*Conn, error) {
	return i.accept(conn, isKnownServer, Preamble)
}

func (i Identity) accept(conn net.Conn, isKnownServer func(server uuid.UUID) bool, preamble string) (*Conn, error) {
	transcript := append(make([]byte, 0, helloSize+nonceSize), preamble...)
	transcript = transcript[:helloSize]
	if _, err := io.ReadFull(conn, transcript[len(Preamble):]); err != nil {
		return nil, fmt.Errorf("read the hello: %w", err)
	}
	rest := transcript[len(Preamble):]
	server, member, fleetHash := uuid.UUID(rest[:idSize]),
		uuid.UUID(rest[idSize:2*idSize]), [sha256.Size]byte(rest[2*idSize:])
	switch {
	case fleetHash != sha256.Sum256([]byte(i.Fleet)):
		return nil, ErrFleet
	case member != i.ID:
		return nil, ErrID
	case !isKnownServer(server):
		return nil, ErrUnknownServer
	}
	nonce := newNonce()
	transcript = append(transcript, nonce...)
	key := i.keys()[0]
	if _, err := conn.Write(append(nonce, computeMAC(key, labelMemberProof, transcript)...)); err != nil {
		return nil, err
	}
	proof := make([]byte, proofSize)
	if _, err := io.ReadFull(conn, proof); err != nil {
		return nil, fmt.Errorf("read the proof: %w", err)
	}
	if !hmac.Equal(proof[:macSize], computeMAC(key, labelServerProof, transcript)) {
		return nil, ErrKey
	}
	var trusted []ed25519.PublicKey
	if i.TrustedKeys != nil {
		trusted = i.TrustedKeys()
	}
	if len(trusted) > 0 {
		signed := append([]byte(labelServerSignature), transcript...)
		if !slices.ContainsFunc(trusted, func(k ed25519.PublicKey) bool {
			return ed25519.Verify(k, signed, proof[macSize:])
		}) {
			return nil, ErrSignature
		}
	}
	return newConn(conn, server, key, transcript, labelMemberFrames, labelServerFrames)
}

// keys returns the pool's keys, or a single empty key if it has none.
func (i Identity) keys() [][]byte {
	if keys := i.Keys(); len(keys) > 0 {
		return keys
	}
	return [][]byte{nil}
}

// findKey returns the key that the member's proof was made with. During a rotation, that can be any of the pool's keys.
func (i Identity) findKey(transcript, proof []byte) ([]byte, bool) {
	for _, key := range i.keys() {
		if hmac.Equal(proof, computeMAC(key, labelMemberProof, transcript)) {
			return key, true
		}
	}
	return nil, false
}

func computeMAC(key []byte, purpose string, transcript []byte) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(purpose))
	h.Write(transcript)
	return h.Sum(nil)
}

func newNonce() []byte {
	nonce := make([]byte, nonceSize)
	_, _ = rand.Read(nonce) // crypto/rand.Read never fails.
	return nonce
}
