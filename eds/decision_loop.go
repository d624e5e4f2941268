package eds

import (
	"github.com/rollcall-fleet/rollcall/eds/internal/controller/checkpoint"
	"github.com/rollcall-fleet/rollcall/eds/internal/decide"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// newDecisionLoop creates the loop that turns the members, the stores and the evidence into Snapshots.
func newDecisionLoop(
	base *baseParts,
	cluster *clusterParts,
	stores *storeParts,
	evidence *evidenceParts,
) *decide.Loop {
	return decide.New(decide.Options{
		Self:          base.self.ID,
		Pool:          cluster.pool,
		Registrations: stores.registrations,
		Overrides:     stores.overrides,
		StoresBehind: func() bool {
			return stores.overrideReplicator.IsBehind() || stores.registrationReplicator.IsBehind()
		},
		SyncStores: func() {
			stores.overrideReplicator.Resync()
			stores.registrationReplicator.Resync()
		},
		Prober:    evidence.prober,
		Outliers:  evidence.outliers,
		Admission: evidence.admission,
		Registry: registry.Options{
			Guard:     base.opts.Guard,
			GuardHold: base.opts.GuardHold,
			// Every reachable endpoint answers within two probe intervals, plus a margin.
			ProbeRound:  max(registry.DefaultProbeRound, 2*base.opts.ProbeInterval+registry.DefaultProbeRound/2),
			PriorStates: base.priorStates,
			// A restart after the wait for the restore reads this server's own states, even if the restore is still unconfirmed.
			IsRestored:    stores.registrations.IsRestored(),
			Near:          base.zoneScope,
			Policy:        base.opts.LBPolicy,
			EjectOutliers: base.opts.BelieveEnvoys,
			ReportWindow:  loadstats.MaxEvidenceAge,
		},
		HasSeeds:      len(base.opts.Seeds) > 0,
		Remembered:    base.remembered,
		Departed:      checkpoint.CompleteDeparted(base.departed, stores.registrations.UnlistedMembers(), base.priorStates),
		IsRevoked:     base.isRevokedMember,
		ForgetAfter:   base.opts.Forget,
		SettleAfter:   stores.registrations.ContainersChecked(),
		ProbeInterval: base.opts.ProbeInterval,
		Store:         base.memberStore.Update,
		Feed:          base.feed,
		Logger:        base.opts.Logger,
	})
}
