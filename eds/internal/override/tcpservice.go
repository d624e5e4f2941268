package override

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/calls"
)

// TCPService is what the EDS servers remember about a service that has a TCP protocol, or that an Envoy forwards with --tcp.
// It outlasts the service's endpoints. Like a project claim, it is stored as the claim record of a route that no service
// can have, so it is forgotten 15 to 30 days after the service.
type TCPService struct {
	Name      string
	Protocol  string // The TCP protocol that the service last had. Empty if it has declared none.
	FirstCopy string // The first copy that was seen, as NAME@MACHINE or ip:port.
	Choice    CopyChoice
	// The IP address in the pin, and that of the agent which registered the pinned container there. They differ if the
	// container has an address of its own, which may change when it restarts.
	PinnedIP, PinnedAgent string
	// The stamp of a pin that only a restored backup vouches for, or "". An operator may have moved it since the backup, and
	// the copy that got the data may be stopped or unreachable. So only a new pin, which has another stamp, ends the doubt.
	UnconfirmedPin string
	// When the service was first pinned, or zero. An Envoy that was disconnected while the pin moved still reports that time in
	// the version of its routes, and a new server would otherwise conclude that it has lost data.
	FirstPinSince time.Time
	// When the service got its address for calls. Zero if it has not got it.
	AddressSince time.Time
	// Another service had that address first. This never ends, because callers may still expect the other one there.
	HasCollided bool
}

// CopyChoice says whether an EDS server may still pin a service to its first copy.
type CopyChoice string

// The values of CopyChoice.
const (
	CopyUnchosen CopyChoice = ""        // It may, because there has never been another copy.
	CopyUnclear  CopyChoice = "several" // It may not, because there have been several copies.
	CopyPinned   CopyChoice = "pinned"  // It may not, because the service has had a pin to one copy.
)

const tcpServiceHost = "tcp-service.invalid"

func tcpServiceKey(service string) Key {
	return Key{Route: tcpServiceHost + "/" + Key{Service: service}.ID(), Endpoint: ClaimKey}
}

func (k Key) isTCPService() bool {
	return k.Kind() == KindClaim && strings.HasPrefix(k.Route, tcpServiceHost+"/")
}

func (t TCPService) record() Override {
	return Override{
		Key:     tcpServiceKey(t.Name),
		Revoked: true,
		Actor:   SystemActor,
		Extra: map[string]string{
			"service":         t.Name,
			"tcp_protocol":    t.Protocol,
			"first_copy":      t.FirstCopy,
			"choice":          string(t.Choice),
			"unconfirmed_pin": t.UnconfirmedPin,
			"pinned_ip":       t.PinnedIP,
			"pinned_agent":    t.PinnedAgent,
			"first_pin_since": t.FirstPinSince.Format(time.RFC3339Nano),
			"address_since":   t.AddressSince.Format(time.RFC3339Nano),
			"collided":        strconv.FormatBool(t.HasCollided),
		},
	}
}

func tcpServiceOf(o Override) TCPService {
	since, _ := time.Parse(time.RFC3339Nano, o.Extra["address_since"])           // An unreadable time grants no address.
	firstPinSince, _ := time.Parse(time.RFC3339Nano, o.Extra["first_pin_since"]) // An unreadable time is recorded again.
	return TCPService{
		Name:           o.Extra["service"],
		Protocol:       o.Extra["tcp_protocol"],
		FirstCopy:      o.Extra["first_copy"],
		Choice:         CopyChoice(o.Extra["choice"]),
		UnconfirmedPin: o.Extra["unconfirmed_pin"],
		PinnedIP:       o.Extra["pinned_ip"],
		PinnedAgent:    o.Extra["pinned_agent"],
		FirstPinSince:  firstPinSince.UTC(),
		AddressSince:   since.UTC(),
		HasCollided:    o.Extra["collided"] == "true",
	}
}

// TCPServices returns the records, sorted by name. At most one of them has each address for calls. The slice stays the same
// until a record changes, and callers must not modify it.
func (s *Store) TCPServices() []TCPService {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tcpServices != nil {
		return s.tcpServices
	}
	list := []TCPService{}
	for r := range s.records.Values() {
		if r.isTCPService() {
			list = append(list, tcpServiceOf(r.Override))
		}
	}
	resolveCollisions(list)
	slices.SortFunc(list, func(a, b TCPService) int { return strings.Compare(a.Name, b.Name) })
	s.tcpServices = list
	return list
}

// resolveCollisions leaves each address to the service that got it first. It reorders the list.
func resolveCollisions(list []TCPService) {
	slices.SortFunc(list, func(a, b TCPService) int {
		return cmp.Or(a.AddressSince.Compare(b.AddressSince), strings.Compare(a.Name, b.Name))
	})
	isTaken := make(map[netip.Addr]bool)
	for i := range list {
		t := &list[i]
		if t.AddressSince.IsZero() {
			continue
		}
		addr := calls.AddressOf(t.Name)
		if isTaken[addr] {
			t.AddressSince, t.HasCollided = time.Time{}, true
		}
		isTaken[addr] = true
	}
}

// RecordTCPServices stores the records that differ from the stored ones, and refreshes those that are old.
func (s *Store) RecordTCPServices(list []TCPService) error {
	_, err := s.write(func(b *batch) error {
		for _, t := range list {
			stored := b.get(tcpServiceKey(t.Name))
			if tcpServiceOf(stored.Override) == t && !stored.NeedsRefresh(b.now) {
				continue
			}
			if _, err := b.create(t.record()); err != nil {
				return err
			}
		}
		return nil
	})
	return err
}
