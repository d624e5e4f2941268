package dns

import (
	"bytes"
	"encoding/binary"

	"github.com/miekg/dns"
)

const (
	maxUDP     = 1232 // The largest UDP response, in bytes, chosen to avoid IP fragmentation.
	maxTCP     = dns.MaxMsgSize - 1
	maxPointer = 1<<14 - 1
	pointer    = 2 // The size of a name compression pointer, in bytes.
)

// requester contains everything besides the query that affects a response.
type asker struct {
	tcp   bool
	place uint64 // Selects the client's subset of a list that does not fit in a response.
	turn  int    // Selects which address comes first.
}

// answer writes the response to msg into b and returns it. It returns nil if the message should be ignored.
func (z *zone) answer(b, msg []byte, by asker) []byte {
	var q query
	b, rcode := q.begin(b, msg)
	if b == nil {
		return nil
	}
	r := reply{b: b, most: maxTCP}
	if !by.tcp {
		r.most = min(max(q.size, dns.MinMsgSize), maxUDP)
	}
	if q.edns {
		r.most -= optSize
	}
	if rcode == dns.RcodeSuccess {
		rcode = z.fill(&r, &q, by)
	}
	if by.tcp {
		r.b[2] &^= truncated // Over TCP, the client has no other way to get the rest.
	}
	r.b[3] |= byte(rcode & 0xf)
	if q.edns {
		r.addOPT(rcode, q.dnssec)
	}
	return r.b
}

// truncatedAnswer writes a response that is no longer than the query and makes the resolver retry over TCP.
func short(b, msg []byte) []byte {
	var q query
	if b, _ = q.begin(b, msg); b != nil {
		b[2] |= truncated
	}
	return b
}

// startResponse parses a query, and writes the header and question of its response into b. It returns the response so
// far and its response code, or nil if the message should be ignored.
func (q *query) begin(b, msg []byte) (answer []byte, rcode int) {
	if len(msg) < headerSize || msg[2]&isAnswer != 0 { // Answering a response could make two servers loop forever.
		return nil, 0
	}
	rcode = q.read(msg)
	b = append(b[:0], msg[:q.end]...) // This preserves the case of the queried name.
	b[2], b[3] = isAnswer|msg[2]&(opcode|recursion), msg[3]&checking
	clear(b[4:headerSize])
	if q.end > headerSize {
		b[5] = 1
	}
	return b, rcode
}

// addRecords adds the zone's records for a question, and returns the response code.
func (z *zone) fill(r *reply, q *query, by asker) (rcode int) {
	labels, n := q.within(z.origin)
	switch {
	case n < 0, q.class != dns.ClassINET, q.kind == dns.TypeAXFR, q.kind == dns.TypeIXFR:
		return dns.RcodeRefused
	case !z.settled:
		return dns.RcodeServerFailure
	}
	r.b[2] |= authoritative
	found, exists := z.find(labels, n)
	apex := q.end - questionEnd - len(z.origin)
	switch {
	case !exists:
		r.add(authority, apex, z.soa)
		return dns.RcodeNameError
	case n == 0 && q.kind == dns.TypeSOA:
		r.add(answers, apex, z.soa)
	case q.kind == dns.TypeANY:
		r.add(answers, headerSize, minimal)
	default:
		if list := found.of(q.kind); len(list.records) > 0 {
			r.addAll(list, by)
		} else {
			r.add(authority, apex, z.soa)
		}
	}
	return dns.RcodeSuccess
}

// find looks up a name, given the n labels that precede the domain. A name exists if it or a name below it has or could
// have records. In particular, a service exists even if none of its endpoints is in service.
func (z *zone) find(labels [3][]byte, n int) (found name, exists bool) {
	switch {
	case n == 0, n == 1 && string(labels[0]) == "_tcp":
		return name{}, true
	case n == 1:
		if s := z.services[string(labels[0])]; s != nil {
			return s.own, true
		}
	case n == 2 && string(labels[1]) == "_tcp":
		if label, ok := bytes.CutPrefix(labels[0], []byte("_")); ok {
			if s := z.services[string(label)]; s != nil {
				return s.srv, true
			}
		}
	case n == 2:
		if s := z.services[string(labels[1])]; s != nil {
			found, exists = s.targets[string(labels[0])]
		}
	}
	return found, exists
}

func (n *name) of(kind uint16) list {
	switch kind {
	case dns.TypeA:
		return list{records: n.a}
	case dns.TypeAAAA:
		return list{records: n.aaaa}
	case dns.TypeSRV:
		return list{records: n.srv, first: n.near}
	default:
		return list{}
	}
}

// Each section of a message is identified by the offset of its record count in the header.
const (
	answers    = 6
	authority  = 8
	additional = 10
)

// reply is a response under construction.
type reply struct {
	b    []byte
	most int // In bytes.
}

func (r *reply) count(section int) {
	binary.BigEndian.PutUint16(r.b[section:], binary.BigEndian.Uint16(r.b[section:])+1)
}

// add appends a record to a section. The owner is the offset of the record's name in the message. The caller must have
// checked that the record fits.
func (r *reply) add(section, owner int, body []byte) {
	r.b = append(append(r.b, 0xc0|byte(owner>>8), byte(owner)), body...)
	r.count(section)
}

// addAll adds as many of the records as fit. Address records are rotated in each response, because many clients use
// only the first. SRV records keep their order, because HAProxy uses only as many as it has slots for, and would
// otherwise swap servers with each response.
//
// The addresses of SRV targets are added while there is room. Clients query for the rest, so omitting them does not set
// the truncation bit (RFC 2181, section 9).
func (r *reply) addAll(l list, by asker) {
	fit := l.fit(by.place, r.most-len(r.b))
	if fit < len(l.records) {
		r.b[2] |= truncated
	}
	if l.records[0].target != nil {
		by.turn = 0
	}
	target := len(r.b) + pointer + targetAt
	for i := range fit {
		r.add(answers, headerSize, l.at(by.place, (by.turn+i)%fit).body)
	}
	for i := range fit {
		rec := l.at(by.place, i)
		if rec.target == nil || target > maxPointer || len(r.b)+pointer+len(rec.target) > r.most {
			break
		}
		r.add(additional, target, rec.target)
		target += pointer + len(rec.body)
	}
}

// minimalAnyRecord is the response to ANY queries that RFC 8482 recommends.
var minimal = packed(&dns.HINFO{Hdr: header(dns.TypeHINFO), Cpu: "RFC8482"})

// addOPT adds the EDNS OPT record, for which room is always reserved.
func (r *reply) addOPT(rcode int, dnssec bool) {
	r.b = append(r.b, 0, 0, byte(dns.TypeOPT), maxUDP>>8, maxUDP&0xff, byte(rcode>>4), 0, 0, 0, 0, 0)
	if dnssec {
		r.b[len(r.b)-4] = 0x80
	}
	r.count(additional)
}
