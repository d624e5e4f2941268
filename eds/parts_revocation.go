package eds

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
	"github.com/rollcall-fleet/rollcall/internal/util/metric"
)

const (
	// Registrations are checked this often while a revocation is recent or its key rotation is in progress, because a
	// server that has not received the revocation may still replicate the machine's registrations. Each check scans all
	// registrations.
	revocationSweepInterval = 250 * time.Millisecond
	recentRevocation        = time.Minute
	idleSweepInterval       = 30 * time.Second
)

// revocationParts locks a revoked machine out of the fleet. It removes the machine's registered endpoints, closes its
// agent's tunnels and rotates the gossip key. Its connections to the TLS ports are closed by joinserver.CertVerifier.
type revocationParts struct {
	base    *baseParts
	cluster *clusterParts
	stores  *storeParts
	rotator *joinserver.Rotator // Nil unless machines join by invitation.

	tunnelsMu sync.Mutex
	tunnels   map[net.Conn]bool // The agents' open tunnels.
}

func newRevocation(base *baseParts, cluster *clusterParts, stores *storeParts) *revocationParts {
	r := &revocationParts{base: base, cluster: cluster, stores: stores, tunnels: make(map[net.Conn]bool)}
	if cluster.joinHandler != nil {
		r.rotator = &joinserver.Rotator{Handler: cluster.joinHandler, Pool: rotationPool{
			Pool:   cluster.pool,
			feed:   base.feed,
			audit:  stores.overrides.RecordEvent,
			logger: base.opts.Logger,
		}}
	}
	return r
}

func (r *revocationParts) components() []component {
	components := []component{{metrics: []prometheus.Collector{
		metric.Gauge("rollcall_machine_certificates_expiring",
			"Machines in use whose certificate expires within 14 days or has expired.",
			func() int { return len(r.expiringMachines(time.Now())) }),
	}}}
	if r.rotator == nil {
		return components
	}
	return append(components,
		component{name: "key rotation", run: r.rotator.Run},
		component{name: "revoked endpoints", run: r.sweepLoop})
}

// sweepLoop removes the tunnels and registrations of revoked machines until ctx is done.
func (r *revocationParts) sweepLoop(ctx context.Context) {
	var changedAt, sweptAt time.Time
	for revocations := 0; backoff.Sleep(ctx, revocationSweepInterval) == nil; {
		now := time.Now()
		r.closeRevokedTunnels()
		if !r.base.verifier.Store.HasRevocations() {
			continue
		}
		roster := r.base.verifier.Store.Roster()
		if roster.Revocations() != revocations || roster.IsRotating() {
			revocations, changedAt = roster.Revocations(), now
		}
		if now.Sub(changedAt) < recentRevocation || now.Sub(sweptAt) >= idleSweepInterval {
			sweptAt = now
			r.endRegistrations(now, roster)
		}
	}
}

func (r *revocationParts) endRegistrations(now time.Time, roster *joinserver.Roster) {
	tokenNames := r.base.access.auth.TokenNames()
	ended := r.stores.registrations.Expel(func(reg *regstore.Registration, started time.Time) bool {
		return roster.IsFromRevoked(now, joinserver.Registration{
			By:        reg.By,
			ByToken:   tokenNames[reg.By],
			Endpoint:  reg.Addr.Addr(),
			Started:   started,
			Abandoned: reg.State != regstore.Renewed && !reg.ViaAgent,
		})
	})
	for _, m := range ended {
		r.base.opts.Logger.Info("endpoint removed because the machine that registered it was revoked",
			"service", m.Service, "address", m.Endpoint.Addr, "actor", m.Registered.By)
	}
}

// isCutOff reports whether a revocation explains why the endpoint of m has gone out of service. A revoked machine's
// registrations need no explanation, because they end as if the application had shut down.
func (r *revocationParts) isCutOff(m *fleet.Member) bool {
	if r.rotator == nil || m.Registered.By != "" {
		return false
	}
	store := r.base.verifier.Store
	return store.HasRevocations() && store.Roster().IsCutOff(time.Now(), m)
}

// trackTunnel is the ConnState hook of the server for agents' tunnels. A tunnel is authenticated by the gossip key,
// which a revoked machine can use until the rotation has finished.
func (r *revocationParts) trackTunnel(conn net.Conn, state http.ConnState) {
	if state == http.StateNew && r.isTunnelRevoked(conn) {
		_ = conn.Close() // The server's first read reports it.
		return
	}
	r.tunnelsMu.Lock()
	defer r.tunnelsMu.Unlock()
	if state == http.StateNew {
		r.tunnels[conn] = true
	} else if state == http.StateClosed || state == http.StateHijacked {
		delete(r.tunnels, conn)
	}
}

func (r *revocationParts) isTunnelRevoked(conn net.Conn) bool {
	verifier := r.base.verifier
	if verifier == nil {
		return false
	}
	if verifier.IsRetired() {
		return true
	}
	if !verifier.Store.HasRevocations() {
		return false
	}
	from, err := netip.ParseAddrPort(conn.RemoteAddr().String())
	return err == nil && verifier.Store.Roster().IsRevokedAgent(time.Now(), from.Addr())
}

func (r *revocationParts) closeRevokedTunnels() {
	r.tunnelsMu.Lock()
	defer r.tunnelsMu.Unlock()
	for conn := range r.tunnels {
		if r.isTunnelRevoked(conn) {
			_ = conn.Close() // The server's next read reports it.
			delete(r.tunnels, conn)
		}
	}
}

func (r *revocationParts) expiringMachines(now time.Time) []joinserver.Machine {
	if r.rotator == nil {
		return nil
	}
	return r.base.verifier.Store.Roster().Expiring(now, r.cluster.pool.Members())
}

// machineStatus returns what the status report needs to know about the machines that have joined.
func (r *revocationParts) machineStatus(now time.Time) (s status.JoinedMachines) {
	if r.rotator == nil {
		return s
	}
	rotation := r.rotator.Status()
	s.Rotation = status.KeyRotation{Revoked: rotation.Revoked, Since: rotation.Since, Key: rotation.Fingerprint}
	for _, holdup := range rotation.Holdups {
		s.Rotation.Holdups = append(s.Rotation.Holdups, status.RotationHoldup(holdup))
	}
	for _, m := range r.expiringMachines(now) {
		s.Expiring = append(s.Expiring, status.ExpiringMachine{
			Name:    m.Name,
			Address: m.Address,
			Expires: m.UsableUntil(),
			Unsaved: m.CertExpiry.Sub(m.UsableUntil()) > time.Hour,
		})
	}
	s.RevocationsLostSince = r.cluster.joinHandler.RevocationsLostSince()
	return s
}
