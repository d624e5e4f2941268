package eds

import (
	"context"
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/status"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// restoreMonitor returns nil unless machines join by invitation.
func (b *baseParts) restoreMonitor() *joinserver.RestoreMonitor {
	if b.verifier == nil {
		return nil
	}
	return b.verifier.Restore
}

// monitorRestore runs the RestoreMonitor, if there is one, until ctx is done.
func (b *baseParts) monitorRestore(ctx context.Context) {
	if monitor := b.restoreMonitor(); monitor != nil {
		monitor.Run(ctx, b.isRestoreConfirmed)
	}
}

func (b *baseParts) isRestoreConfirmed(since time.Time) bool {
	return b.dismissals.Current().Covers(string(finding.KindRestored), "", "", since)
}

// restoreStatus describes an unconfirmed restore for the status report. It returns nil if there is none.
func (b *baseParts) restoreStatus() *status.Restore {
	r := b.restoreMonitor().Unconfirmed()
	if r == nil {
		return nil
	}
	memberAddrs := make(map[netip.Addr]bool)
	for _, m := range b.feed.Snapshot().Members {
		if m.Liveness == fleet.Alive && m.Gossip.IsValid() {
			memberAddrs[m.Gossip.Addr()] = true
		}
	}
	return &status.Restore{
		Since:        r.Since,
		BackupMadeAt: r.BackupMadeAt,
		RevealedBy:   r.RevealedBy,
		Admitted:     b.restoreMonitor().AdmittedNames(r, memberAddrs),
	}
}
