package dns

import (
	"encoding/binary"

	"github.com/miekg/dns"
)

const (
	headerSize       = 12
	questionTailSize = 4  // The type and class that follow a question's name, in bytes.
	optSize          = 11 // The size of an OPT record without options.
	maxNameLen       = 255
)

// Flags in the third and fourth bytes of the header.
const (
	responseBit         = 0x80
	opcodeMask          = 0x78
	authoritativeBit    = 0x04
	truncatedBit        = 0x02
	recursionDesiredBit = 0x01 // RD
	checkingDisabledBit = 0x10 // CD
)

// query is a parsed DNS query.
type query struct {
	end           int // The offset at which the question ends, or headerSize if it is malformed.
	name          [maxNameLen]byte
	nameLen       int // The length of name, which is in wire format and lower case.
	qtype, qclass uint16

	edns    bool
	version byte
	udpSize int  // The largest UDP response that the client accepts.
	dnssec  bool // Whether the client set the DNSSEC OK bit.
}

// parse parses a message of at least headerSize bytes, and returns the response code.
func (q *query) parse(msg []byte) (rcode int) {
	q.end, q.udpSize = headerSize, dns.MinMsgSize
	if msg[2]&opcodeMask != 0 {
		return dns.RcodeNotImplemented
	}
	// A query has one question and no answer or authority records.
	if binary.BigEndian.Uint16(msg[4:]) != 1 || binary.BigEndian.Uint32(msg[6:]) != 0 {
		return dns.RcodeFormatError
	}
	end := endOfName(msg)
	if end == 0 || end+questionTailSize > len(msg) {
		return dns.RcodeFormatError
	}
	for i, c := range msg[headerSize:end] { // Label lengths are below 'A', so they are unaffected.
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		q.name[i] = c
	}
	q.nameLen = end - headerSize
	q.qtype, q.qclass = binary.BigEndian.Uint16(msg[end:]), binary.BigEndian.Uint16(msg[end+2:])
	q.end = end + questionTailSize
	q.readOPT(msg[q.end:])
	if q.version != 0 {
		return dns.RcodeBadVers
	}
	return dns.RcodeSuccess
}

// endOfName returns the offset at which the question's name ends, or 0 if the name is invalid. A compression pointer is
// invalid here, because there is no earlier name to point to.
func endOfName(msg []byte) int {
	for at := headerSize; at < len(msg) && at < headerSize+maxNameLen; at += 1 + int(msg[at]) {
		switch {
		case msg[at] == 0:
			return at + 1
		// A label has at most 63 bytes, so this is a compression pointer or a reserved value.
		case msg[at] > 63:
			return 0
		}
	}
	return 0
}

// readOPT parses the EDNS OPT record, if it is the first record after the question.
func (q *query) readOPT(b []byte) {
	if len(b) < optSize || b[0] != 0 || binary.BigEndian.Uint16(b[1:]) != dns.TypeOPT {
		return
	}
	// The record starts with the root name and its type. Bytes 3 and 4 hold the UDP size, byte 6 the EDNS version, and
	// the top bit of byte 7 the DNSSEC OK flag (RFC 6891, section 6.1.2).
	q.edns, q.udpSize, q.version, q.dnssec = true, int(binary.BigEndian.Uint16(b[3:])), b[6], b[7]&0x80 != 0
}

// labelsBelow returns up to three leading labels of the query's name, and the total number of labels before origin. The
// number is -1 if the name is not within origin.
func (q *query) labelsBelow(origin []byte) (labels [3][]byte, n int) {
	name := q.name[:q.nameLen]
	for ; len(name) > len(origin); n++ {
		length := int(name[0])
		if n < len(labels) {
			labels[n] = name[1 : 1+length]
		}
		name = name[1+length:]
	}
	if string(name) != string(origin) {
		return labels, -1
	}
	return labels, n
}
