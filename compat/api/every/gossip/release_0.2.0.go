package everygossip

import (
	"context"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"net"
	"time"
)

// These uses cover the exports of release 0.2.0 that the other files of this package do not.

var _ func(opts gossip.Options) (*gossip.Pool, error) = gossip.Open
var _ interface {
	Heard(ctx context.Context) bool
} = new(gossip.Pool)
var _ interface {
	Join(shared func(from *fleet.Member, b []byte), answer func(ctx context.Context, question []byte) []byte)
} = new(gossip.Pool)
var _ interface{ KeyFileProblem() string } = new(gossip.Pool)
var _ interface{ Refresh() } = new(gossip.Pool)
var _ interface{ Refreshed() time.Time } = new(gossip.Pool)
var _ interface {
	Tunnel(ctx context.Context, server *fleet.Member) (net.Conn, error)
} = new(gossip.Pool)
var _ interface{ Tunnels() net.Listener } = new(gossip.Pool)
var _ func(path string, keys [][]byte) error = gossip.WriteKeyFile
