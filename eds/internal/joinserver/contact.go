package joinserver

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// This file keeps a machine's record up to date with what the servers learn whenever it connects or renews.

const (
	// seenResolution is how stale Machine.SeenAt may be. Recording every renewal would mean writing and replicating each
	// machine's record four times a minute.
	seenResolution = 6 * time.Hour
	maxAddresses   = 32 // Limit on the addresses that one machine may report.
)

// parseAddresses returns the first maxAddresses usable addresses that a machine has reported, sorted.
func parseAddresses(texts []string) (addresses []netip.Addr) {
	for _, text := range texts {
		addr, err := netip.ParseAddr(text)
		if err == nil && !addr.IsUnspecified() && len(addresses) < maxAddresses {
			addresses = append(addresses, addr.Unmap().WithZone(""))
		}
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	return slices.Compact(addresses)
}

// recordRenewal updates the record of a machine that has sent a renewal request, and returns it. certified describes
// the machine according to its certificate and its connection. It fails for an unknown machine while this server may be
// missing revocations.
func (h *Handler) recordRenewal(certified Machine, request joinclient.Request) (Machine, error) {
	now := time.Now().UTC()
	m, err := h.Store.recordContact(now, certified, func(m *Machine) {
		m.Role = certified.Role // The role in the signed certificate is authoritative.
		m.Address = certified.Address
		if addresses := parseAddresses(request.Addresses); addresses != nil {
			m.Addresses = addresses
		}
		if !request.Leaving {
			m.LeftAt = time.Time{}
		} else if !m.hasLeft() {
			m.LeftAt = now
		}
	})
	if err == nil && !request.Leaving && m.isKnownOnlyByCertificate() {
		err = h.checkRevocationsKnown()
	}
	return m, err
}

// respondToLeave confirms that a machine is recorded as having left.
func (h *Handler) respondToLeave(w http.ResponseWriter, m Machine) error {
	h.Logger.Info("machine left the fleet", "name", m.Name, "key", m.Key, "address", m.Address)
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(joinclient.Response{
		Name:    m.Name,
		Role:    m.Role,
		Fleet:   h.Fleet,
		Address: m.Address.String(),
		CA:      string(h.Authority.PEM()),
		Servers: h.activeServers(),
		Now:     time.Now().UTC(),
	})
}

// recordContact notes that a machine has presented the certificate that certified describes, applies edit to its
// record, and returns the result. It creates the record if there is none, because nobody could revoke the machine
// otherwise. It writes only if something has changed, and leaves a revoked machine unchanged.
func (s *Store) recordContact(now time.Time, certified Machine, edit func(*Machine)) (Machine, error) {
	s.lockForChange()
	defer s.unlockAfterChange()
	m, changed, err := s.machineAfterContact(now, certified, edit)
	if !changed {
		return m, err
	}
	s.commitBestEffort(now, m)
	return s.machines.Get(m.Key), nil
}

// machineAfterContact returns the record that recordContact is to store, and whether it differs from the current one.
// The caller must hold mu.
func (s *Store) machineAfterContact(
	now time.Time,
	certified Machine,
	edit func(*Machine),
) (m Machine, changed bool, err error) {
	prev, known := s.machines.Lookup(certified.Key)
	m = prev
	switch {
	case prev.IsRevoked():
		return prev, false, nil
	case !known && s.machines.Len() >= maxMachines:
		return certified, false, fmt.Errorf("%w: %d machines", ErrFull, maxMachines)
	case !known:
		m = certified
		m.AdoptedAt = now
	}
	// A process that started earlier may still present an older certificate, which says nothing about the machine's files.
	if certified.CertExpiry.After(m.PresentedExpiry) {
		m.PresentedExpiry = certified.CertExpiry
	}
	if certified.CertExpiry.After(m.CertExpiry) {
		m.CertExpiry = certified.CertExpiry
	}
	edit(&m)
	// The first contact after another machine has joined from the same address is always recorded, because it shows that
	// the two machines share the address and that the newer one has not replaced this one.
	unseenFor := now.Sub(m.SeenAt)
	otherJoinedSince := s.lastJoinAt[m.Address].After(m.SeenAt) && unseenFor > time.Second
	if unseenFor > seenResolution || otherJoinedSince {
		m.SeenAt = now
	}
	return m, !known || !m.hasSameContact(prev), nil
}

// hasSameContact reports whether m and o agree in every field that recordContact and recordRenewal may change.
func (m Machine) hasSameContact(o Machine) bool {
	sameAddresses := m.Address == o.Address && slices.Equal(m.Addresses, o.Addresses)
	sameCertificate := m.Role == o.Role && m.CertExpiry.Equal(o.CertExpiry) && m.PresentedExpiry.Equal(o.PresentedExpiry)
	samePresence := m.SeenAt.Equal(o.SeenAt) && m.LeftAt.Equal(o.LeftAt)
	return sameAddresses && sameCertificate && samePresence
}

// commitBestEffort is like commitLocal, but the change takes effect and is replicated even if it cannot be written.
// The status report shows a full disk, and it must not prevent machines from renewing. The caller must have called
// lockForChange.
func (s *Store) commitBestEffort(now time.Time, changed ...Machine) {
	for i := range changed {
		changed[i].Stamp = s.clock.Next(now)
	}
	isUnwritten := s.save(changed...) != nil
	for _, m := range changed {
		if isUnwritten {
			s.putUnwritten(m)
		}
		s.outbox.Add(m)
	}
}
