package dns

import (
	"bytes"
	"encoding/binary"

	"github.com/miekg/dns"
)

const (
	maxUDPSize = 1232 // The largest UDP response, in bytes, chosen to avoid IP fragmentation.
	// The largest TCP response, in bytes. It stays just below what the 16-bit length prefix allows.
	maxTCPSize = dns.MaxMsgSize - 1
	// The largest offset that a 14-bit name compression pointer can refer to.
	maxPointerOffset = 1<<14 - 1
	pointerSize      = 2 // The size of a name compression pointer, in bytes.
)

// requester contains everything besides the query that affects a response.
type requester struct {
	tcp bool
	// A hash of the client's address. If not all records fit, it selects the client's subset (see recordList).
	ringPosition uint64
	rotation     int // A random number that selects which address comes first.
}

// answer writes the response to msg into b and returns it. It returns nil if the message should be ignored.
//
// The response is built directly in DNS wire format (RFC 1035): startResponse copies the header and the question,
// addRecords appends the zone's pre-encoded records, and an EDNS record comes last if the query had one. Bytes 2 and 3
// of the header hold the flags and the response code.
func (z *zone) answer(b, msg []byte, from requester) []byte {
	var q query
	b, rcode := q.startResponse(b, msg)
	if b == nil {
		return nil
	}
	r := reply{b: b, maxSize: maxTCPSize}
	if !from.tcp {
		r.maxSize = min(max(q.udpSize, dns.MinMsgSize), maxUDPSize)
	}
	if q.edns {
		r.maxSize -= optSize
	}
	if rcode == dns.RcodeSuccess {
		rcode = z.addRecords(&r, &q, from)
	}
	if from.tcp {
		r.b[2] &^= truncatedBit // Over TCP, the client has no other way to get the rest.
	}
	r.b[3] |= byte(rcode & 0xf)
	if q.edns {
		r.addOPT(rcode, q.dnssec)
	}
	return r.b
}

// truncatedAnswer writes a response that is no longer than the query and makes the resolver retry over TCP.
func truncatedAnswer(b, msg []byte) []byte {
	var q query
	if b, _ = q.startResponse(b, msg); b != nil {
		b[2] |= truncatedBit
	}
	return b
}

// startResponse parses a query, and writes the header and question of its response into b. It returns the response so
// far and its response code, or nil if the message should be ignored.
func (q *query) startResponse(b, msg []byte) (answer []byte, rcode int) {
	if len(msg) < headerSize || msg[2]&responseBit != 0 { // Answering a response could make two servers loop forever.
		return nil, 0
	}
	rcode = q.parse(msg)
	b = append(b[:0], msg[:q.end]...) // This preserves the case of the queried name.
	// Mark the message as a response, and keep only those flags of the query that must be echoed.
	b[2], b[3] = responseBit|msg[2]&(opcodeMask|recursionDesiredBit), msg[3]&checkingDisabledBit
	// Reset the four section counts. Byte 5 is the low byte of the question count.
	clear(b[4:headerSize])
	if q.end > headerSize {
		b[5] = 1
	}
	return b, rcode
}

// addRecords adds the zone's records for a question, and returns the response code.
func (z *zone) addRecords(r *reply, q *query, from requester) (rcode int) {
	labels, n := q.labelsBelow(z.origin)
	switch {
	case n < 0, q.qclass != dns.ClassINET, q.qtype == dns.TypeAXFR, q.qtype == dns.TypeIXFR:
		return dns.RcodeRefused
	// The server has just started or was paused, so its list of endpoints may be incomplete.
	case !z.ready:
		return dns.RcodeServerFailure
	}
	r.b[2] |= authoritativeBit
	found, exists := z.find(labels, n)
	// The domain is a suffix of the question's name, so the SOA record can point there for its own name.
	domainNameOffset := q.end - questionTailSize - len(z.origin)
	switch {
	case !exists:
		r.add(authoritySection, domainNameOffset, z.soa)
		return dns.RcodeNameError
	case n == 0 && q.qtype == dns.TypeSOA:
		r.add(answerSection, domainNameOffset, z.soa)
	case q.qtype == dns.TypeANY:
		r.add(answerSection, headerSize, minimalAnyRecord)
	default:
		if list := found.recordsOfType(q.qtype); len(list.records) > 0 {
			r.addAll(list, from)
		} else {
			r.add(authoritySection, domainNameOffset, z.soa)
		}
	}
	return dns.RcodeSuccess
}

// find looks up a name, given the n labels that precede the domain. A name exists if it or a name below it has or could
// have records. In particular, a service exists even if none of its endpoints is in service.
func (z *zone) find(labels [3][]byte, n int) (found recordSet, exists bool) {
	switch {
	// The domain itself, or _tcp.DOMAIN, neither of which has address records.
	case n == 0, n == 1 && string(labels[0]) == "_tcp":
		return recordSet{}, true
	// SERVICE.DOMAIN
	case n == 1:
		if s := z.services[string(labels[0])]; s != nil {
			return s.addresses, true
		}
	// _SERVICE._tcp.DOMAIN
	case n == 2 && string(labels[1]) == "_tcp":
		if label, ok := bytes.CutPrefix(labels[0], []byte("_")); ok {
			if s := z.services[string(label)]; s != nil {
				return s.srv, true
			}
		}
	// ENDPOINT.SERVICE.DOMAIN, which is the target of an SRV record.
	case n == 2:
		if s := z.services[string(labels[1])]; s != nil {
			found, exists = s.targets[string(labels[0])]
		}
	}
	return found, exists
}

func (set *recordSet) recordsOfType(kind uint16) recordList {
	switch kind {
	case dns.TypeA:
		return recordList{records: set.a}
	case dns.TypeAAAA:
		return recordList{records: set.aaaa}
	case dns.TypeSRV:
		return recordList{records: set.srv, numPreferred: set.numPreferred}
	default:
		return recordList{}
	}
}

// Each section of a message is identified by the offset of its record count in the header.
const (
	answerSection     = 6
	authoritySection  = 8
	additionalSection = 10
)

// reply is a response under construction.
type reply struct {
	b       []byte
	maxSize int // In bytes.
}

func (r *reply) incrementCount(section int) {
	binary.BigEndian.PutUint16(r.b[section:], binary.BigEndian.Uint16(r.b[section:])+1)
}

// add appends a record to a section. The record's name is written as a compression pointer to nameOffset, where that
// name already appears in the message. The question's name is at offset headerSize. The caller must have checked that
// the record fits.
func (r *reply) add(section, nameOffset int, body []byte) {
	r.b = append(append(r.b, 0xc0|byte(nameOffset>>8), byte(nameOffset)), body...)
	r.incrementCount(section)
}

// addAll adds as many of the records as fit. Address records are rotated in each response, because many clients use
// only the first. SRV records keep their order, because HAProxy uses only as many as it has slots for, and would
// otherwise swap servers with each response.
//
// The addresses of SRV targets are added while there is room. Clients query for the rest, so omitting them does not set
// the truncation bit (RFC 2181, section 9).
func (r *reply) addAll(l recordList, from requester) {
	fit := l.countFitting(from.ringPosition, r.maxSize-len(r.b))
	if fit < len(l.records) {
		r.b[2] |= truncatedBit
	}
	// Only SRV records have a target.
	if l.records[0].targetAddress != nil {
		from.rotation = 0
	}
	// This is where the first SRV record's target name will be. The target's address record points there for its name.
	targetNameOffset := len(r.b) + pointerSize + srvTargetOffset
	for i := range fit {
		r.add(answerSection, headerSize, l.recordForClient(from.ringPosition, (from.rotation+i)%fit).body)
	}
	for i := range fit {
		rec := l.recordForClient(from.ringPosition, i)
		if rec.targetAddress == nil || targetNameOffset > maxPointerOffset ||
			len(r.b)+pointerSize+len(rec.targetAddress) > r.maxSize {
			break
		}
		r.add(additionalSection, targetNameOffset, rec.targetAddress)
		targetNameOffset += pointerSize + len(rec.body)
	}
}

// minimalAnyRecord is the response to ANY queries that RFC 8482 recommends.
var minimalAnyRecord = packRecord(&dns.HINFO{Hdr: header(dns.TypeHINFO), Cpu: "RFC8482"})

// addOPT adds the EDNS OPT record, for which room is always reserved.
func (r *reply) addOPT(rcode int, dnssec bool) {
	// The fields are: the root name (1 byte), the type (2), the largest UDP size (2), the upper bits of the response
	// code (1), the EDNS version (1), the flags (2) and the data length (2). See RFC 6891, section 6.1.2.
	r.b = append(r.b, 0, 0, byte(dns.TypeOPT), maxUDPSize>>8, maxUDPSize&0xff, byte(rcode>>4), 0, 0, 0, 0, 0)
	if dnssec {
		// Echo the DNSSEC OK flag.
		r.b[len(r.b)-4] = 0x80
	}
	r.incrementCount(additionalSection)
}
