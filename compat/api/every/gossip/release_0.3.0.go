package everygossip

import (
	"context"
	"github.com/google/uuid"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"net/netip"
)

// These uses cover the exports of release 0.3.0 that the other files of this package do not.

func _(x *gossip.Options) { var v string = x.EDSKeyFile; x.EDSKeyFile = v }

var _ interface {
	AskKeysExcept(ctx context.Context, q gossip.KeyQuery, skip map[uuid.UUID]bool) []gossip.KeyAnswer
} = new(gossip.Pool)
var _ interface{ HasLink(server uuid.UUID) bool } = new(gossip.Pool)
var _ interface {
	ProveAddress(ctx context.Context, server *fleet.Member, addr netip.Addr) error
} = new(gossip.Pool)
var _ interface{ ReportCrashes(c *fleet.Crashes) error } = new(gossip.Pool)
