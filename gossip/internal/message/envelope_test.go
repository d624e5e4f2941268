package message

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"testing"

	"github.com/google/uuid"
)

// newKey derives a key from b, so that tests are deterministic.
func newKey(b byte) (ed25519.PrivateKey, ed25519.PublicKey) {
	key := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{b}, ed25519.SeedSize))
	return key, key.Public().(ed25519.PublicKey)
}

func TestServerMessageMustBeSignedForItsReceiver(t *testing.T) {
	t.Parallel()
	key, pub := newKey(1)
	forged, _ := newKey(2)
	server, self := uuid.New(), uuid.New()
	receipt := Message{Kind: Receipt, Member: self, Sender: server, Body: []byte("a receipt")}
	update := Message{Kind: DirectUpdate, Member: server, Sender: server}
	seal := func(e *Envelopes, receiver uuid.UUID, m Message) []byte { return e.Seal(receiver, m) }
	changed := seal(&Envelopes{Fleet: "rollcall", SigningKey: key}, self, receipt)
	changed[len(changed)-5]++
	for _, c := range []struct {
		name string
		b    []byte
		want error
	}{
		{"signed", seal(&Envelopes{Fleet: "rollcall", SigningKey: key}, self, receipt), nil},
		{"not signed", seal(&Envelopes{Fleet: "rollcall"}, self, receipt), ErrUnsigned},
		{"signed with another key", seal(&Envelopes{Fleet: "rollcall", SigningKey: forged}, self, receipt), ErrUnsigned},
		{"signed for another member", seal(&Envelopes{Fleet: "rollcall", SigningKey: key}, uuid.New(), receipt), ErrUnsigned},
		{"signed for another fleet", seal(&Envelopes{Fleet: "blue", SigningKey: key}, self, receipt), ErrUnsigned},
		{"modified in transit", changed, ErrUnsigned},
		{"a direct update", seal(&Envelopes{Fleet: "rollcall"}, self, update), nil},
	} {
		e := Envelopes{Fleet: "rollcall", Self: self, TrustedKeys: func() []ed25519.PublicKey { return []ed25519.PublicKey{pub} }}
		m, err := e.Open(c.b)
		if !errors.Is(err, c.want) {
			t.Errorf("%s: error is %v, want %v", c.name, err, c.want)
		}
		if err == nil && m.Sender != server {
			t.Errorf("%s: message is %+v", c.name, m)
		}
	}
	trusting := Envelopes{Fleet: "rollcall", Self: self}
	if _, err := trusting.Open(seal(&Envelopes{Fleet: "rollcall", SigningKey: key}, self, receipt)); err != nil {
		t.Errorf("a member without trusted keys rejected a signed message: %v", err)
	}
}

func TestReplayedMessageIsRejected(t *testing.T) {
	t.Parallel()
	key, pub := newKey(1)
	self, server := uuid.New(), uuid.New()
	from := Envelopes{Fleet: "rollcall", SigningKey: key}
	to := Envelopes{Fleet: "rollcall", Self: self, TrustedKeys: func() []ed25519.PublicKey { return []ed25519.PublicKey{pub} }}
	var sent [][]byte
	for range replayWindowSize + 10 {
		sent = append(sent, from.Seal(self, Message{Kind: Missing, Member: self, Sender: server}))
	}
	for _, i := range []int{1, 0, 2} { // Messages may arrive out of order.
		if _, err := to.Open(sent[i]); err != nil {
			t.Fatalf("message %d: %v", i, err)
		}
	}
	for _, i := range []int{0, 1, 2} {
		if _, err := to.Open(sent[i]); !errors.Is(err, ErrReplayed) {
			t.Errorf("replay of message %d: got %v, want ErrReplayed", i, err)
		}
	}
	for _, b := range sent[4:] {
		if _, err := to.Open(b); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := to.Open(sent[3]); !errors.Is(err, ErrReplayed) {
		t.Errorf("a message older than the replay window: got %v, want ErrReplayed", err)
	}
	if n := len(to.seen[server]); n != replayWindowSize {
		t.Errorf("%d sequence numbers are kept, want %d", n, replayWindowSize)
	}
}
