package dns

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/uuid"
	"github.com/miekg/dns"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// zone is a DNS zone built from a Snapshot. It is immutable. It is unrelated to availability zones, which only affect
// the priority of SRV records.
type zone struct {
	// Whether the Snapshot is complete enough to answer from. Until then, queries get SERVFAIL.
	ready bool
	domain
	services map[string]*service // Keyed by lower-case label.
	owners   map[string]string   // The service that owns each label.
	Gaps
}

// service contains the records of all DNS names of one service.
type service struct {
	source      *registry.Service
	addresses   recordSet            // payments.rollcall.
	srv         recordSet            // _payments._tcp.rollcall.
	targets     map[string]recordSet // 0a000007.payments.rollcall., keyed by the first label
	truncations []Truncation
}

// recordSet contains the records of one DNS name, by type.
type recordSet struct {
	a, aaaa, srv []record
	numPreferred int // The number of leading SRV records that are in the preferred availability zone.
}

// domain is the suffix that all names share, with the availability zone whose endpoints have priority.
type domain struct {
	name          string // Fully qualified.
	labels        []string
	preferredZone string // The preferred availability zone, or "".
}

func newDomain(text, preferredZone string) (domain, error) {
	d := domain{name: strings.ToLower(dns.Fqdn(text)), preferredZone: preferredZone}
	d.labels = dns.SplitDomainName(d.name)
	if len(d.labels) == 0 || len(d.name) > maxDomainLen {
		return d, fmt.Errorf("%q is not a domain name of 1 to %d bytes: want one such as rollcall.internal",
			text, maxDomainLen)
	}
	for _, l := range d.labels {
		if !isLabel(l) {
			return d, fmt.Errorf("%q has %q between its dots: want letters, digits and hyphens", text, l)
		}
	}
	return d, nil
}

// soa returns the domain's SOA record. The name is the domain in the letter case of the query.
func (d domain) soa(name string) dns.RR {
	return &dns.SOA{
		Hdr:     header(name, dns.TypeSOA),
		Ns:      d.name,
		Mbox:    "hostmaster." + d.name,
		Serial:  1,
		Refresh: 60,
		Retry:   60,
		Expire:  60,
		Minttl:  ttl, // This limits how long resolvers cache negative responses.
	}
}

// maxDomainLen leaves room for a service label and an endpoint label in a 255-byte name, and for that name and the SOA
// record in a 512-byte response.
const maxDomainLen = 80

// isLabel reports whether s can be a label of a host name. RFC 952 forbids underscores, but resolvers accept them
// except at the start.
func isLabel(s string) bool {
	if s == "" || len(s) > maxLabelLen {
		return false
	}
	if s[0] == '-' || s[0] == '_' || s[len(s)-1] == '-' {
		return false
	}
	for i := range len(s) {
		c := s[i]
		isLetter := ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
		isDigit := '0' <= c && c <= '9'
		isSeparator := c == '-' || c == '_'
		if !isLetter && !isDigit && !isSeparator {
			return false
		}
	}
	return true
}

// maxLabelLen is one less than DNS allows, because SRV names add a leading underscore.
const maxLabelLen = 62

// newZone builds the zone for a Snapshot, reusing unchanged services from the previous zone.
func (d domain) newZone(snap *registry.Snapshot, previous *zone) *zone {
	z := &zone{ready: snap.Knowledge.MayServe(), domain: d, services: make(map[string]*service, len(snap.Services))}
	byLabel := z.assignLabels(snap, previous.owners)
	for _, s := range snap.Services {
		label := strings.ToLower(s.Name)
		if byLabel[label] != s {
			continue
		}
		built := previous.services[label]
		if built == nil || built.source != s {
			built = d.newService(label, s)
		}
		z.services[label], z.Truncations = built, append(z.Truncations, built.truncations...)
	}
	return z
}

func (d domain) newService(label string, s *registry.Service) *service {
	built := &service{source: s, targets: make(map[string]recordSet)}
	scale := weightScale(*s)
	served := s.Served()
	slices.SortFunc(served, func(a, b *registry.Endpoint) int {
		return cmp.Or(cmp.Compare(hashAddr(a.Addr.Addr()), hashAddr(b.Addr.Addr())), a.Addr.Compare(b.Addr))
	})
	var last netip.Addr
	for _, e := range served {
		host, ip := targetLabel(e), e.Addr.Addr().Unmap()
		address := record{addr: ip}
		if ip != last { // Endpoints with the same IP address are adjacent, and records must be unique.
			built.addresses.add(address)
			last = ip
		}
		var target recordSet
		target.add(address)
		built.targets[host] = target
		// A process can also be looked up as UUID.SERVICE.DOMAIN. A manual endpoint has no UUID.
		if e.ID != uuid.Nil {
			built.targets[e.ID.String()] = target
		}
		if d.priority(e) == 0 {
			built.srv.numPreferred++
		}
		built.srv.srv = append(built.srv.srv, record{
			addr:     ip,
			target:   host + "." + label + "." + d.name,
			priority: d.priority(e),
			weight:   uint16(e.Weight * scale), // #nosec G115 -- at most fleet.MaxWeight
			port:     e.Addr.Port(),
		})
	}
	slices.SortStableFunc(built.srv.srv, func(a, b record) int { return cmp.Compare(a.priority, b.priority) })
	built.truncations = slices.Concat(d.findTruncations(s.Name, "_"+label+"._tcp.", &built.srv),
		d.findTruncations(s.Name, label+".", &built.addresses))
	return built
}

// findTruncations returns the record types of a name that do not fit even in a TCP response. The prefix is the part of
// the name that precedes the domain.
func (d domain) findTruncations(service, prefix string, set *recordSet) (truncations []Truncation) {
	room := maxTCPSize - headerSize - nameSize(prefix+d.name) - questionTailSize - optSize
	for _, kind := range []uint16{dns.TypeSRV, dns.TypeA, dns.TypeAAAA} {
		l := set.recordsOfType(kind)
		if fit := l.countFitting(0, room); fit < len(l.records) {
			truncations = append(truncations, Truncation{
				Service: service,
				Type:    dns.TypeToString[kind],
				Fit:     fit,
				Total:   len(l.records),
			})
		}
	}
	return truncations
}

// weightScale returns the factor by which all weights of s are multiplied. HAProxy 2.6 divides SRV weights by 256, so
// it would treat all small weights as equal.
func weightScale(s registry.Service) uint32 {
	maxWeight := uint32(1)
	for e := range s.EachServed() {
		maxWeight = max(maxWeight, e.Weight)
	}
	return fleet.MaxWeight / maxWeight
}

// priority returns an endpoint's SRV priority. Lower values are preferred.
func (d domain) priority(e *registry.Endpoint) uint16 {
	if d.preferredZone == "" || e.Locality.Zone == d.preferredZone {
		return 0
	}
	return 1
}

// targetLabel returns the first label of an endpoint's SRV target, which is its IP address in hex. Clients cache SRV
// records and resolve a target each time they connect, so the name must survive a restart of the process.
func targetLabel(e *registry.Endpoint) string {
	return hex.EncodeToString(e.Addr.Addr().AsSlice())
}

// add adds an A or AAAA record.
func (set *recordSet) add(address record) {
	if address.addr.Is4() {
		set.a = append(set.a, address)
	} else {
		set.aaaa = append(set.aaaa, address)
	}
}
