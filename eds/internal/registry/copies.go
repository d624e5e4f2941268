package registry

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/calls"
)

// The copies of a database have different data, so connections to a second one would split it. Such a service is served
// only through a pin to one copy, which reconcile.FirstCopies writes and only an operator moves.
//
// Unlike other pins, this one does not replace the registered endpoints with a list. It selects among them, so the
// pinned copy drains, fails and returns like any other endpoint.

// SingleCopy says that only one copy of a service may get connections.
type SingleCopy struct {
	Pin CopyPin // Zero if no copy is pinned, so that none is served.
	// The EDS servers have recorded the pin as the choice of a copy. That copy alone declares the service's protocol.
	IsSettled bool
	// The pin comes from a backup, and may have been moved since to a copy that is not known yet. No copy is served.
	IsInDoubt bool
}

// admits reports whether ep is the copy that may get connections.
func (c SingleCopy) admits(ep *Endpoint) bool { return c.Pin.Selects(ep) && !c.IsInDoubt }

// HasPinInDoubt reports whether s has one copy, and a pin that serves nothing. See SingleCopy.IsInDoubt.
func (s *Service) HasPinInDoubt() bool { return s.SingleCopy != nil && s.SingleCopy.IsInDoubt }

// CopyPin identifies the copy that a pin selects. The zero value selects none.
type CopyPin struct {
	Addr      netip.AddrPort
	Container string // NAME@MACHINE, or "" if the copy is whatever has Addr.

	agent  string // The agent that registers the container, or "" if that is unknown.
	since  time.Time
	isAway bool // See override.Endpoint.IsAway.
}

// CopyPinOf returns the copy that a list selects, which is none unless the list is a pin with one entry. record is that of its
// service, and may be nil.
func CopyPinOf(list override.Override, record *override.TCPService) CopyPin {
	if list.Mode != override.Pin || len(list.Endpoints) != 1 {
		return CopyPin{}
	}
	entry := list.Endpoints[0]
	pin := CopyPin{Addr: entry.Addr, Container: agentproto.ContainerKey(entry.Tags), since: list.Since, isAway: entry.IsAway}
	if record != nil && record.PinnedIP == entry.Addr.Addr().String() {
		pin.agent = record.PinnedAgent
	}
	return pin
}

// IsSet reports whether p selects a copy.
func (p CopyPin) IsSet() bool { return p.Addr.IsValid() }

// Name returns the name by which operators refer to the copy.
func (p CopyPin) Name() string { return cmp.Or(p.Container, p.Addr.String()) }

// Selects reports whether ep is the pinned copy. The first row that matches applies:
//
//	The endpoint                                    Result
//	is pinned by its address only                   yes, if it has that address
//	has the container's name                        yes, if it has the IP address or the agent: machines can share a name
//	has had the address since before the pin        yes, because it is the pinned container under a new name
//	is any other                                    no, even if it has asked for the same port, because it has other data
func (p CopyPin) Selects(ep *Endpoint) bool {
	switch {
	case p.Container == "":
		return ep.Addr == p.Addr
	case cmp.Or(ep.Container, agentproto.ContainerKey(ep.Tags)) == p.Container:
		hasSameAgent := p.agent != "" && ep.agent == p.agent
		return ep.Addr.Addr() == p.Addr.Addr() || hasSameAgent
	default:
		return ep.Addr == p.Addr && !p.isAway && ep.Started.Before(p.since)
	}
}

// copyRule is what the rules in this file make of a service. It is zero for a service whose copies are interchangeable.
type copyRule struct {
	isSingle bool
	SingleCopy
	protocol string // Replaces the protocol that the members announce.
}

// findCopyRule returns the rule for a service whose manual list has the given entries. The first row that matches applies:
//
//	The service                                               Has one copy
//	has the protocol tcp                                      yes
//	has an automatic pin                                      yes, until reconcile.FirstCopies removes that pin
//	declares no protocol, and an operator has moved that pin  yes
//	is any other                                              no
func (svc *serviceCandidates) findCopyRule(entries []override.Endpoint) copyRule {
	var list override.Override
	if svc.list != nil {
		list = *svc.list
		list.Endpoints = entries
	}
	isInDoubt := svc.tcp != nil && svc.list != nil && svc.tcp.UnconfirmedPin == list.Stamp.String()
	rule := copyRule{isSingle: true, protocol: svc.protocol(), Pin: CopyPinOf(list, svc.tcp), IsInDoubt: isInDoubt}
	wasPinned := svc.tcp != nil && svc.tcp.Choice == override.CopyPinned
	rule.IsSettled = list.IsAutomaticPin() || (wasPinned && rule.Pin.IsSet() && !list.IsTemporary())
	switch {
	case rule.IsSettled:
		rule.protocol = svc.protocolOfCopy(rule.Pin)
	case wasPinned && svc.tcp.Protocol == fleet.ProtocolTCP: // After an unpin, no copy may serve itself by its own label.
		rule.protocol = fleet.ProtocolTCP
	}
	declared := rule.protocol
	if set := svc.overrides.settings; set != nil {
		declared = cmp.Or(set.Protocol, declared)
	}
	if declared == fleet.ProtocolTCP || list.IsAutomaticPin() || (rule.IsSettled && declared == "") {
		return rule
	}
	return copyRule{}
}

// protocolOfCopy returns the protocol of the pinned copy's latest run, or the recorded one if no run is known.
func (svc *serviceCandidates) protocolOfCopy(pin CopyPin) (protocol string) {
	if svc.tcp != nil {
		protocol = svc.tcp.Protocol
	}
	var latestStart time.Time
	for _, cand := range svc.ranked {
		if cand.base.Source == Gossip && pin.Selects(cand.base) && cand.base.Started.After(latestStart) {
			protocol, latestStart = cand.protocol, cand.base.Started
		}
	}
	return protocol
}

// servesManualList reports whether the entries of the manual list are endpoints. With one copy, that is so only if an
// operator has pinned a database that does not register.
func (svc *serviceCandidates) servesManualList() bool {
	if !svc.copies.isSingle {
		return true
	}
	pin := svc.copies.Pin
	isRegistered := slices.ContainsFunc(svc.ranked, func(cand rankedCandidate) bool {
		return cand.base.Source == Gossip && cand.base.Addr == pin.Addr
	})
	return pin.IsSet() && pin.Container == "" && !svc.list.IsAutomaticPin() && !isRegistered
}

// isOtherCopy reports whether cand must get no connections, whatever its health and its overrides. That includes the pinned
// container's last port once the engine may have given it to another container.
func (svc *serviceCandidates) isOtherCopy(cand *candidate) bool {
	mayBeReassigned := cand.base.HasLostPort && cand.hasRandomPort
	return svc.copies.isSingle && (!svc.copies.admits(cand.base) || mayBeReassigned)
}

// applyCopyRule updates the rule of a service that has just been refreshed, and reports whether it must be refreshed again.
func (x *index) applyCopyRule(svc *serviceCandidates, in *Input, hist history) (hasChanged bool) {
	entries := x.manualLists[svc]
	svc.tcp = x.tcpByName[svc.name]
	if rule := svc.findCopyRule(entries); rule != svc.copies {
		svc.copies = rule
		svc.rank(0, len(svc.ranked))
		hasChanged = true
	}
	switch serves := svc.servesManualList(); {
	case !serves && len(svc.manual) > 0:
		x.dropManual(svc)
		return true
	case serves && len(svc.manual) < len(entries):
		for i := range entries {
			svc.manual = append(svc.manual, svc.addManual(&entries[i], in, hist))
		}
		return true
	}
	return hasChanged
}

// updateTCPServices stores the new records, and marks the services whose record has changed.
func (x *index) updateTCPServices(records []override.TCPService) {
	before := x.tcpByName
	x.tcpServices = records
	x.tcpByName = make(map[string]*override.TCPService, len(records))
	for _, t := range records {
		if old := before[t.Name]; old != nil && *old == t {
			x.tcpByName[t.Name] = old
		} else {
			x.tcpByName[t.Name] = &t
		}
	}
	for _, byName := range []map[string]*override.TCPService{before, x.tcpByName} {
		for name := range byName {
			if svc := x.services[name]; svc != nil && svc.tcp != x.tcpByName[name] {
				svc.changed = true
			}
		}
	}
}

// applyCopyRule sets the fields that follow from the rule. An operator's settings are applied afterwards.
func (s *Service) applyCopyRule(rule copyRule) {
	if rule.isSingle {
		s.SingleCopy, s.Protocol = new(rule.SingleCopy), rule.protocol
	}
}

// HasFixedList reports whether a pin replaces the registered endpoints with a list that is served whatever their health.
func (s *Service) HasFixedList() bool { return s.Mode == override.Pin && s.SingleCopy == nil }

// IsOutsidePin reports whether ep gets no traffic because it is not pinned. A force can overrule that, unless the service has
// a SingleCopy.
func (s *Service) IsOutsidePin(ep *Endpoint) bool {
	if s.SingleCopy != nil {
		return !s.SingleCopy.admits(ep)
	}
	return s.Mode == override.Pin && ep.Source == Gossip
}

// AwaitsPin reports whether s is not served because none of its copies is pinned.
func (s *Service) AwaitsPin() bool { return s.SingleCopy != nil && !s.SingleCopy.Pin.IsSet() }

// MayGetAutomaticPin reports whether nothing that an operator or another copy has done rules out a pin to the first copy.
func (s *Service) MayGetAutomaticPin() bool {
	return s.Mode == override.Auto && (s.TCP == nil || s.TCP.Choice == override.CopyUnchosen)
}

// describeOtherCopy explains why an endpoint of a service with a SingleCopy is outside the pin.
func (s *Service) describeOtherCopy() string {
	if s.AwaitsPin() {
		return "a service with the protocol tcp is served only through a pin to one copy, and it has none yet"
	}
	if s.SingleCopy.IsInDoubt {
		return "its service's pin comes from a backup, and another copy may have got the data since"
	}
	return "its data may differ from that of the pinned copy " + s.SingleCopy.Pin.Name()
}

// CopyName returns the name that identifies ep among the copies of its service, also after a restart.
func (ep *Endpoint) CopyName() string { return cmp.Or(ep.Container, ep.Addr.String()) }

// PinnedAgent returns the agent that has registered the pinned container at the pin's IP address, or "" if none is known.
func (s *Service) PinnedAgent() string {
	for ep := range s.Each() {
		if pin := s.SingleCopy.Pin; ep.agent != "" && pin.Selects(ep) && ep.Addr.Addr() == pin.Addr.Addr() {
			return ep.agent
		}
	}
	return ""
}

// RunningCopies returns the registered endpoints whose process is neither known to have stopped nor on a lost machine.
func (s *Service) RunningCopies() (copies []*Endpoint) {
	for _, ep := range s.Endpoints {
		isRepeated := len(copies) > 0 && copies[len(copies)-1].Addr == ep.Addr
		if ep.isRunningCopy() && !isRepeated {
			copies = append(copies, ep)
		}
	}
	return copies
}

func (ep *Endpoint) isRunningCopy() bool {
	isGone := ep.State == StateDead || ep.State == StateLeft || ep.State == StateSilent || ep.HasLostPort
	return ep.Source == Gossip && !isGone
}

// MayBeDatabase reports whether s has registered endpoints, and neither a protocol nor a health check shows what it is.
func (snap *Snapshot) MayBeDatabase(s *Service) bool {
	if s.Protocol != "" || s.ServiceSettings.Protocol != "" {
		return false
	}
	isRegistered := false
	for ep := range s.Each() {
		m, known := snap.Member(ep.ID)
		if known && m.HasHTTPCheck() {
			return false
		}
		isRegistered = isRegistered || known
	}
	return isRegistered
}

// CallAddress returns the address at which a machine with calls reaches s, or the zero value if it has none. A service that
// requires a login has none, because nothing could check the login.
func (s *Service) CallAddress() netip.Addr {
	if !s.HasCallAddress() {
		return netip.Addr{}
	}
	return calls.AddressOf(s.Name)
}

// HasCallAddress is a cheap test of whether CallAddress returns an address.
func (s *Service) HasCallAddress() bool {
	return s.TCP != nil && !s.TCP.AddressSince.IsZero() && fleet.IsTCP(s.Protocol) && !s.RequiresLogin()
}
