package joinserver

import (
	"crypto/tls"
	"net"
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// This file records the certificates that clients present on any port. That way, an operator can list and revoke a
// machine that this server did not know, even if the machine never renews. A handshake must not wait for the disk, so
// it only queues the certificate.

// unknownRole is the role of a certificate that somebody has signed by hand with the CA's key.
const unknownRole joinclient.Role = "unknown"

// describeCertificate returns the machine that has opened a connection, according to its certificate. It returns the
// zero Machine for an EDS server's own certificate, whose key is new at each start.
func describeCertificate(state *tls.ConnectionState, key string, remote net.Addr) Machine {
	if len(state.VerifiedChains) == 0 {
		return Machine{}
	}
	cert := state.PeerCertificates[0]
	addrPort, _ := netip.ParseAddrPort(remote.String()) // A TCP address is always valid.
	from := addrPort.Addr().Unmap().WithZone("")
	m, isServer, ok := machineFromCert(cert)
	if isServer {
		return Machine{}
	}
	if !ok {
		m = Machine{Key: key, Name: cert.Subject.CommonName, Role: unknownRole, JoinedAt: cert.NotBefore.UTC(),
			CertExpiry: cert.NotAfter.UTC()}
		m.Name = sanitizeName(m.Name, from)
	}
	m.Address = from
	return m
}

// notePresented queues a certificate for RecordContacts.
func (r *connRegistry) notePresented(certified Machine) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.queue(certified)
}

// noteOpenConnections queues the certificates of all open connections, because an Envoy keeps one open for months.
func (r *connRegistry) noteOpenConnections() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, list := range r.byKey {
		for c := range list {
			r.queue(c.certified)
		}
	}
}

// queue keeps the newest certificate of each machine. The caller must hold mu.
func (r *connRegistry) queue(certified Machine) {
	if certified.Key == "" || len(r.presented) >= maxMachines ||
		certified.CertExpiry.Before(r.presented[certified.Key].CertExpiry) {
		return
	}
	if r.presented == nil {
		r.presented = make(map[string]Machine)
	}
	r.presented[certified.Key] = certified
}

// RecordContacts updates the Store with the certificates that have been presented so far.
func (v *CertVerifier) RecordContacts() {
	v.recordMu.Lock()
	defer v.recordMu.Unlock()
	v.conns.mu.Lock()
	presented := v.conns.presented
	v.conns.presented = nil
	v.conns.mu.Unlock()
	v.Store.recordPresented(time.Now().UTC(), presented)
}

// recordPresented is like recordContact for several machines, which it writes in one transaction.
func (s *Store) recordPresented(now time.Time, presented map[string]Machine) {
	if len(presented) == 0 {
		return
	}
	s.lockForChange()
	defer s.unlockAfterChange()
	var changed []Machine
	for _, certified := range presented {
		// The only error is that the Store is full, which joins and renewals report.
		if m, isChanged, err := s.machineAfterContact(now, certified, func(*Machine) {}); err == nil && isChanged {
			changed = append(changed, m)
		}
	}
	s.commitBestEffort(now, changed...)
}
