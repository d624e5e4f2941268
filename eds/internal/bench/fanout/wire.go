package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"

	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/proto" // the codec for what is sent
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
)

// markPrefix starts a mark, the number by which clients recognize a change. It appears in an endpoint's tags or as the
// name of an added service, and is followed by seven digits.
const markPrefix = "mark-"

// message holds the few fields that a client reads from a state-of-the-world or delta discovery response. Decoding must
// be cheap, because the clients share the machine with the server.
type message struct {
	typeURL, version, nonce string
	resources               int
	size                    int // Encoded size in bytes.
	mark                    int // Highest mark in the resources, or -1 if there is none.
}

// skimCodec is a gRPC codec that decodes a discovery response into a message without parsing its resources.
type skimCodec struct{}

func (skimCodec) Name() string { return "proto" }

func (skimCodec) Marshal(v any) (mem.BufferSlice, error) {
	return encoding.GetCodecV2("proto").Marshal(v)
}

// Field numbers that DiscoveryResponse and DeltaDiscoveryResponse have in common.
const (
	fieldVersion   protowire.Number = 1
	fieldResources protowire.Number = 2
	fieldType      protowire.Number = 4
	fieldNonce     protowire.Number = 5
)

// Unmarshal reads the fields of a response and skips the resources.
func (skimCodec) Unmarshal(data mem.BufferSlice, v any) error {
	m, ok := v.(*message)
	if !ok {
		return fmt.Errorf("cannot read into %T", v)
	}
	*m = message{mark: -1, size: data.Len()}
	r := data.Reader()
	defer r.Close()
	for r.Remaining() > 0 {
		tag, err := varint(r)
		if err != nil {
			return err
		}
		num, kind := protowire.DecodeTag(tag)
		if kind != protowire.BytesType {
			return fmt.Errorf("field %d has wire type %d: want bytes", num, kind)
		}
		n, err := varint(r)
		if err != nil {
			return err
		}
		if err := m.readField(num, int(n), r); err != nil {
			return err
		}
	}
	return nil
}

// markSearchBytes is how many bytes at the start of each resource are searched for a mark.
const markSearchBytes = 512

func (m *message) readField(num protowire.Number, n int, r *mem.Reader) error {
	keep := 0
	switch num {
	case fieldVersion, fieldType, fieldNonce:
		keep = n
	case fieldResources:
		m.resources++
		keep = min(n, markSearchBytes)
	}
	b := make([]byte, keep)
	if _, err := io.ReadFull(r, b); err != nil {
		return err
	}
	if _, err := r.Discard(n - keep); err != nil {
		return err
	}
	switch num {
	case fieldVersion:
		m.version = string(b)
	case fieldType:
		m.typeURL = string(b)
	case fieldNonce:
		m.nonce = string(b)
	case fieldResources:
		if _, after, ok := bytes.Cut(b, []byte(markPrefix)); ok && len(after) >= 7 {
			if mark, err := strconv.Atoi(string(after[:7])); err == nil {
				m.mark = max(m.mark, mark)
			}
		}
	}
	return nil
}

func varint(r io.ByteReader) (uint64, error) {
	var v uint64
	for shift := 0; shift < 64; shift += 7 {
		b, err := r.ReadByte()
		if err != nil {
			return 0, err
		}
		v |= uint64(b&0x7f) << shift
		if b < 0x80 {
			return v, nil
		}
	}
	return 0, errors.New("varint is too long")
}
