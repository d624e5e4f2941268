package eds

import (
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/checkpoint"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// openRoster loads the other EDS servers that this one has seen running. The component saves changes to them.
func openRoster(base *baseParts, pool *gossip.Pool) (*roster.Roster, component, error) {
	store := checkpoint.NewServers(base.db, base.unreadableRecords.Add, base.opts.Logger)
	saved, err := store.Load()
	if err != nil {
		return nil, component{}, err
	}
	opts := roster.Options{
		Self:       base.self.ID,
		Members:    pool.Members,
		MachineTag: agentproto.TagMachine,
		IsDismissed: func(address netip.AddrPort, lastContact time.Time) bool {
			return base.dismissals.Current().Covers(string(finding.KindServerUnreachable), "", address.String(), lastContact)
		},
		IsStopDismissed: func(address netip.AddrPort, stoppedAt time.Time) bool {
			return base.dismissals.Current().Covers(string(finding.KindServerAway), "", address.String(), stoppedAt)
		},
		Save:  store.Update,
		Saved: saved,
	}
	if base.verifier != nil {
		opts.IsRevoked = base.verifier.Store.IsRevokedServer
		opts.HasLeft = base.verifier.Store.HasServerLeft
		opts.JoinedAs = base.verifier.Store.ServerMachineName
	}
	return roster.New(opts), component{name: "servers on disk", run: store.Run}, nil
}
