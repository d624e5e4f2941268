package eds

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rollcall-fleet/rollcall/eds/internal/api"
	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/keyring"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/status"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/metric"
)

// revocationParts connects the components that lock a revoked machine out of the fleet.
type revocationParts struct {
	base    *baseParts
	cluster *clusterParts
	stores  *storeParts

	// These are nil unless machines join by invitation.
	rotator *joinserver.Rotator
	lockout *joinserver.Lockout
}

func newRevocation(base *baseParts, cluster *clusterParts, stores *storeParts) *revocationParts {
	r := &revocationParts{base: base, cluster: cluster, stores: stores}
	if cluster.joinHandler != nil {
		r.rotator = &joinserver.Rotator{Handler: cluster.joinHandler, Pool: keyring.RotationPool{
			Pool:   cluster.pool,
			Feed:   base.feed,
			Audit:  stores.overrides.RecordEvent,
			Logger: base.opts.Logger,
		}}
		r.lockout = joinserver.NewLockout(base.verifier, r.endRegistrations)
	}
	return r
}

func (r *revocationParts) components() []component {
	components := []component{{metrics: []prometheus.Collector{
		metric.Gauge("rollcall_machine_certificates_expiring",
			"Joined machines that are in use although their certificate expires within 14 days or has expired.",
			func() int { return len(r.expiringMachines(time.Now())) }),
	}}}
	if r.rotator == nil {
		return components
	}
	return append(components,
		component{name: "key rotation", run: r.rotator.Run},
		component{name: "revoked endpoint cleanup", run: r.lockout.Run})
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

// isRevokedMember implements decide.Options.IsRevoked.
func (b *baseParts) isRevokedMember(m *fleet.Member) bool {
	return b.verifier != nil && b.verifier.Store.HasRevocations() && b.verifier.Store.Roster().IsRevokedMember(time.Now(), m)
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

// newKeyring returns the keyring behind `rollcall keys`.
func (r *revocationParts) newKeyring() api.Keyring {
	if r.rotator == nil {
		return keyring.New(r.cluster.pool)
	}
	return keyring.NewRotating(r.cluster.pool, r.rotator)
}
