package antientropy

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// kind is the first byte of a message between two EDS servers.
type kind byte

const (
	kindDigest kind = 1 // The checksums of all buckets, eight bytes each.
	// The sender's stamps in some buckets. The receiver sends kindStampsReply if it needs records.
	kindStamps  kind = 2
	kindAnswer  kind = 3 // Like kindStamps, but never answered with stamps.
	kindRecords kind = 4 // Records, encoded by Options.Encode.
	kindAsk     kind = 5 // Like kindDigest, but the receiver confirms a match with kindDigest.
	kindLater   kind = 6 // Like kindRecords, for records that need the extended format. Earlier versions ignore it.
)

const (
	chunkSize = 32 << 10 // Target size of a message in bytes. A larger record is sent alone.
	stampSize = 8 + 8 + 4 + 16
)

var errShort = errors.New("message is truncated")

func encodeDigest(k kind, d replica.Digest) []byte {
	b := append(make([]byte, 0, 1+8*len(d)), byte(k))
	for _, sum := range d {
		b = binary.BigEndian.AppendUint64(b, sum)
	}
	return b
}

func decodeDigest(b []byte) (replica.Digest, error) {
	var d replica.Digest
	if len(b) != 8*len(d) {
		return d, fmt.Errorf("digest is %d bytes: want %d", len(b), 8*len(d))
	}
	for i := range d {
		d[i] = binary.BigEndian.Uint64(b[8*i:])
	}
	return d, nil
}

// bucketSet is a bitmap of buckets.
type buckets [replica.Buckets / 8]byte

func (s *buckets) add(i int)       { s[i/8] |= 1 << (i % 8) }
func (s *buckets) has(i byte) bool { return s[i/8]&(1<<(i%8)) != 0 }

// differingBuckets returns the buckets in which two digests differ.
func differing(sums [2]replica.Digest) (set buckets) {
	for i := range sums[0] {
		if sums[0][i] != sums[1][i] {
			set.add(i)
		}
	}
	return set
}

// stampList holds the stamps of a server's records in some buckets.
type stamps struct {
	in   buckets
	held map[string]replica.Stamp
}

func (s stamps) encode(k kind) []byte {
	b := append(make([]byte, 0, 1+len(s.in)+stampSize*len(s.held)), byte(k))
	b = append(b, s.in[:]...)
	for id, st := range s.held {
		n, _ := replica.ParseID(id)
		b = binary.BigEndian.AppendUint64(b, n)
		b = binary.BigEndian.AppendUint64(b, uint64(st.Wall))
		b = binary.BigEndian.AppendUint32(b, st.Count)
		b = append(b, st.Server[:]...)
	}
	return b
}

func decodeStamps(b []byte) (stamps, error) {
	s := stamps{held: make(map[string]replica.Stamp)}
	if len(b) < len(s.in) || (len(b)-len(s.in))%stampSize != 0 {
		return s, errShort
	}
	b = b[copy(s.in[:], b):]
	for ; len(b) > 0; b = b[stampSize:] {
		st := replica.Stamp{Wall: int64(binary.BigEndian.Uint64(b[8:])), Count: binary.BigEndian.Uint32(b[16:])}
		copy(st.Server[:], b[20:])
		s.held[replica.FormatID(binary.BigEndian.Uint64(b))] = st
	}
	return s, nil
}

func stampsOf[R Record](in buckets, held []R) stamps {
	s := stamps{in: in, held: make(map[string]replica.Stamp, len(held))}
	for _, o := range held {
		id, made := o.Version()
		s.held[id] = made
	}
	return s
}

// encodeChunks encodes records as messages of about chunkSize. It reorders list.
func chunks[R Record](list []R, encode func([]R) ([]byte, error)) ([][]byte, error) {
	var messages [][]byte
	slices.SortStableFunc(list, func(a, b R) int { return cmp.Compare(kindOf(a), kindOf(b)) })
	for len(list) > 0 {
		b, n, err := chunk(list, encode)
		if err != nil {
			return nil, err
		}
		messages = append(messages, b)
		list = list[n:]
	}
	return messages, nil
}

// kindOf returns the kind of message that carries r.
func kindOf[R Record](r R) kind {
	if r.Later() {
		return kindLater
	}
	return kindRecords
}

// encodeChunk encodes as many records from the start of list as fit in one message, and returns their number.
func chunk[R Record](list []R, encode func([]R) ([]byte, error)) (b []byte, n int, err error) {
	k, size := kindOf(list[0]), 0
	for n < len(list) && kindOf(list[n]) == k && (n == 0 || size < chunkSize) {
		size += list[n].Length()
		n++
	}
	if n > 1 && size > chunkSize {
		n--
	}
	v, err := encode(list[:n])
	return append([]byte{byte(k)}, v...), n, err
}
