// Package swimwire encodes messages of memberlist's SWIM protocol that memberlist has no API for sending.
//
// In memberlist's terms, a label names the gossip pool, and a node is a member's name. An incarnation is a version
// number of a member's state: a message about a higher incarnation overrides one about a lower. Push/pull is the
// exchange of whole member lists over TCP.
//
// The messages are in msgpack, where the byte 0xcd starts a uint16, 0xce a uint32, and 0xda a string.
package swimwire

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
)

// The message type bytes that start a packet or stream in memberlist 0.7.0.
const (
	hasLabelMsg = 244
	aliveMsg    = 4
	deadMsg     = 5
	pushPullMsg = 6
	encryptMsg  = 10

	fixMap = 0x80 // Starts a msgpack map. The low bits are the number of fields.
)

// Death returns an unencrypted packet in which sender declares that an incarnation of node is dead. If sender equals
// node, the node has left gracefully. The sender does not have to be a member.
func Death(label, node, sender string, incarnation uint32) []byte {
	b := append(labelHeader(label), deadMsg, fixMap|3)
	b = binary.BigEndian.AppendUint32(append(appendString(b, "Incarnation"), 0xce), incarnation)
	b = appendString(appendString(b, "Node"), node)
	return appendString(appendString(b, "From"), sender)
}

// Alive returns an unencrypted packet that announces a member.
func Alive(label, node string, addr netip.AddrPort, incarnation uint32, meta []byte) []byte {
	return slices.Concat(labelHeader(label), []byte{aliveMsg}, encodeMember("Node", node, addr, incarnation, meta))
}

// Sealed encrypts a packet with the pool's key.
func Sealed(label string, key, packet []byte) ([]byte, error) {
	head := labelHeader(label)
	return seal(head, key, packet[len(head):], []byte(label))
}

// PushPull returns the encrypted push/pull stream that joins a gossip pool and announces the given members, each
// encoded by [Listed].
func PushPull(label string, key []byte, members ...[]byte) ([]byte, error) {
	b := []byte{pushPullMsg, fixMap | 3}
	b = binary.BigEndian.AppendUint32(append(appendString(b, "Nodes"), 0xce), uint32(len(members)))
	b = append(appendString(b, "UserStateLen"), 0)
	b = append(appendString(b, "Join"), 0xc3) // The msgpack encoding of true.
	b = append(b, slices.Concat(members...)...)
	const overhead = 1 + 12 + 16 // The version byte, nonce and tag that seal adds.
	head := binary.BigEndian.AppendUint32([]byte{encryptMsg}, uint32(len(b)+overhead))
	return seal(append(labelHeader(label), head...), key, b, append(head, label...))
}

// Listed encodes a live member for PushPull.
func Listed(node string, addr netip.AddrPort, incarnation uint32, meta []byte) []byte {
	return encodeMember("Name", node, addr, incarnation, meta)
}

// encodeMember encodes a member as a msgpack map. The key of the member's name differs between message types, so it is
// passed as nameKey.
func encodeMember(nameKey, node string, addr netip.AddrPort, incarnation uint32, meta []byte) []byte {
	b := binary.BigEndian.AppendUint32(append(appendString([]byte{fixMap | 6}, "Incarnation"), 0xce), incarnation)
	b = appendString(appendString(b, nameKey), node)
	b = appendString(appendString(b, "Addr"), string(addr.Addr().AsSlice()))
	b = binary.BigEndian.AppendUint16(append(appendString(b, "Port"), 0xcd), addr.Port())
	b = appendString(appendString(b, "Meta"), string(meta))
	return appendString(appendString(b, "Vsn"), "\x01\x05\x02\x00\x00\x00") // Supports protocol versions 1 to 5, and uses 2.
}

// labelHeader returns the label header that starts a packet or stream.
func labelHeader(label string) []byte {
	return append([]byte{hasLabelMsg, byte(len(label))}, label...)
}

// appendString appends a msgpack string.
func appendString(b []byte, s string) []byte {
	b = binary.BigEndian.AppendUint16(append(b, 0xda), uint16(len(s)))
	return append(b, s...)
}

// seal encrypts the plaintext with AES-GCM and appends it to the header.
func seal(header, key, plaintext, associatedData []byte) ([]byte, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, fmt.Errorf("seal a packet: %w", err)
	}
	gcm, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, fmt.Errorf("seal a packet: %w", err)
	}
	// Encryption version 1 has no padding.
	return gcm.Seal(append(header, 1), nil, plaintext, associatedData), nil // #nosec G407 -- NewGCMWithRandomNonce makes the nonce, and takes none
}
