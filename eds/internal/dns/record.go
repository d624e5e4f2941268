package dns

import (
	"net/netip"

	"github.com/miekg/dns"
)

// ttl is how long a resolver may cache any response, including a negative one, in seconds.
const ttl = 1

// The sizes of the parts of a message, in bytes. They determine how many records fit in a response.
const (
	headerSize       = 12
	questionTailSize = 4  // The type and class that follow a question's name.
	optSize          = 11 // An EDNS OPT record without options.
	recordHeaderSize = 12 // A record up to its data, with its owner name compressed to a pointer.
	srvFieldsSize    = 6  // The priority, weight and port that precede an SRV record's target.
)

// record is an A, AAAA or SRV record without its owner name. A response takes that name from the question, because some
// resolvers require it in the same letter case.
type record struct {
	addr netip.Addr // For an SRV record, the address of its target.

	target                 string // Fully qualified. Empty unless this is an SRV record.
	priority, weight, port uint16
}

func (r record) isSRV() bool { return r.target != "" }

// named returns the record with the given owner name.
func (r record) named(name string) dns.RR {
	switch {
	case r.isSRV():
		return &dns.SRV{
			Hdr:      header(name, dns.TypeSRV),
			Priority: r.priority,
			Weight:   r.weight,
			Port:     r.port,
			Target:   r.target,
		}
	case r.addr.Is4():
		return &dns.A{Hdr: header(name, dns.TypeA), A: r.addr.AsSlice()}
	default:
		return &dns.AAAA{Hdr: header(name, dns.TypeAAAA), AAAA: r.addr.AsSlice()}
	}
}

// size returns the number of bytes that the record adds to a response which already contains its owner name. The target
// of an SRV record is never compressed (RFC 2782).
func (r record) size() int {
	if r.isSRV() {
		return recordHeaderSize + srvFieldsSize + nameSize(r.target)
	}
	return recordHeaderSize + r.addr.BitLen()/8
}

// nameSize returns the size in wire format of a fully qualified name that has no escaped characters.
func nameSize(name string) int { return len(name) + 1 }

func header(name string, kind uint16) dns.RR_Header {
	return dns.RR_Header{
		Name:   name,
		Rrtype: kind,
		Class:  dns.ClassINET,
		Ttl:    ttl,
	}
}
