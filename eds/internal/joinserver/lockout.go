package joinserver

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	// Registrations are checked this often while a revocation is recent or its key rotation is in progress, because a
	// server that has not received the revocation may still replicate the machine's registrations. Each check scans all
	// registrations.
	revocationSweepInterval = 250 * time.Millisecond
	recentRevocation        = time.Minute
	idleSweepInterval       = 30 * time.Second
)

// Lockout closes the tunnels of revoked machines' agents, and has their registrations ended. Their connections to the
// TLS ports are closed by CertVerifier, and the gossip key is replaced by Rotator. A tunnel is the connection over
// which an agent sends its registrations to this server.
type Lockout struct {
	verifier         *CertVerifier
	endRegistrations func(now time.Time, roster *Roster)
	lag              *keyLag // Only Run uses it.

	mu      sync.Mutex
	tunnels map[net.Conn]bool // The agents' open tunnels.
}

// NewLockout returns a Lockout. endRegistrations must end the registrations for which Roster.IsFromRevoked is true.
// Call it before the server syncs with others.
func NewLockout(verifier *CertVerifier, endRegistrations func(now time.Time, roster *Roster)) *Lockout {
	return &Lockout{
		verifier:         verifier,
		endRegistrations: endRegistrations,
		lag:              newKeyLag(time.Now(), verifier.Store.Roster()),
		tunnels:          make(map[net.Conn]bool),
	}
}

// Run removes the tunnels and registrations of revoked machines until ctx is done.
func (l *Lockout) Run(ctx context.Context) {
	var changedAt, sweptAt time.Time
	revocations := 0
	for backoff.Sleep(ctx, revocationSweepInterval) == nil {
		now := time.Now()
		l.closeRevokedTunnels()
		if !l.verifier.Store.HasRevocations() {
			continue
		}
		roster := l.lag.apply(now, l.verifier.Store.Roster())
		if roster.Revocations() != revocations || roster.IsRotating() {
			revocations = roster.Revocations()
			changedAt = now
		}
		if now.Sub(changedAt) < recentRevocation || now.Sub(sweptAt) >= idleSweepInterval {
			sweptAt = now
			l.endRegistrations(now, roster)
		}
	}
}

// TrackTunnel is the ConnState hook of the server for agents' tunnels. A tunnel is authenticated by the gossip key,
// which a revoked machine can use until the rotation has finished.
func (l *Lockout) TrackTunnel(conn net.Conn, state http.ConnState) {
	if state == http.StateNew && l.isTunnelRevoked(conn) {
		_ = conn.Close() // The server's first read reports it.
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if state == http.StateNew {
		l.tunnels[conn] = true
	} else if state == http.StateClosed || state == http.StateHijacked {
		delete(l.tunnels, conn)
	}
}

func (l *Lockout) isTunnelRevoked(conn net.Conn) bool {
	if l.verifier.IsRetired() {
		return true
	}
	if !l.verifier.Store.HasRevocations() {
		return false
	}
	from, err := netip.ParseAddrPort(conn.RemoteAddr().String())
	return err == nil && l.verifier.Store.Roster().IsRevokedAgent(time.Now(), from.Addr())
}

func (l *Lockout) closeRevokedTunnels() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for conn := range l.tunnels {
		if l.isTunnelRevoked(conn) {
			_ = conn.Close() // The server's next read reports it.
			delete(l.tunnels, conn)
		}
	}
}
