package eds

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/checkpoint"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica/antientropy"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/eds/internal/shutdown"
	"github.com/rollcall-fleet/rollcall/eds/internal/sitecerts"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
)

// clusterParts connects an EDS server to the gossip pool, to the other EDS servers and to the machines that join.
type clusterParts struct {
	pool         *gossip.Pool
	roster       *roster.Roster
	rosterSaving component
	otherServers *peers.Peers
	// Routes replication messages between EDS servers to the store that they are meant for.
	topics         *antientropy.Mux
	joinHandler    *joinserver.Handler // Nil unless machines join by invitation.
	joinComponents []component
	siteCerts      *sitecerts.Manager // Nil unless this server orders certificates.
	acmeRoots      string             // The certificates in AutoHTTPS.RootsFile, in PEM.
}

// openCluster opens the gossip pool and registers its shutdown with stops. The pool is only joined once all components
// exist.
func openCluster(base *baseParts, stops *shutdown.Stopper) (*clusterParts, error) {
	transport, err := hostos.GossipTransport[memberlist.Transport](stops.Host, base.opts.Gossip)
	if err != nil {
		return nil, err
	}
	pool, err := gossip.Open(gossip.Options{
		Transport:  transport,
		Member:     base.self,
		Fleet:      base.opts.Fleet,
		Bind:       base.opts.Gossip,
		Advertise:  base.opts.Advertise,
		Seeds:      base.opts.Seeds,
		Remembered: gossipAddresses(base.remembered),
		Keys:       base.opts.Keys,
		KeyFile:    base.opts.KeyFile,
		SigningKey: base.opts.Trust.EDSKey,
		EDSKeys:    base.opts.Trust.edsKeys(),
		Bounds:     base.opts.Trust.Bounds,
		Profile:    base.opts.Profile,
		Forget:     base.opts.Forget,
		Panicked:   base.catcher.Count,
		Logger:     base.opts.Logger,

		Undecryptable: base.foreignGossip.Observe,
	})
	if err != nil {
		return nil, opterr.Rename(err, map[string]string{"Bind": "option Gossip"})
	}
	stops.AddWithTimeout("gossip", leaveTimeout+shutdown.ComponentTimeout, func() error { return leavePool(pool) })
	publicIP := base.opts.Machines.PublicIP
	selfAddrs := joinclient.Server{
		HTTP:   withIP(advertisedAddr(base.resources.http.Addr(), pool.Self().Gossip), publicIP),
		XDS:    withIP(advertisedAddr(base.resources.xds.Addr(), pool.Self().Gossip), publicIP),
		Gossip: pool.Self().Gossip.String(),
	}
	servers, rosterSaving, err := openRoster(base, pool)
	if err != nil {
		return nil, err
	}
	otherServers := peers.New(peers.Options{
		Roster:   servers.Servers,
		Ask:      pool.Ask,
		Snapshot: base.feed.Snapshot,
		API:      selfAddrs.HTTP,
		XDS:      selfAddrs.XDS,
	})
	topics := antientropy.NewMux(pool.Share)
	joinHandler, joinComponents := openJoinHandler(base, selfAddrs, servers, otherServers, topics)
	cluster := &clusterParts{
		pool:           pool,
		roster:         servers,
		rosterSaving:   rosterSaving,
		otherServers:   otherServers,
		topics:         topics,
		joinHandler:    joinHandler,
		joinComponents: joinComponents,
	}
	return cluster, cluster.openSiteCerts(base, stops)
}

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
	return roster.New(opts), component{name: "server roster checkpoint", run: store.Run}, nil
}

// leaveTimeout limits how long the server may take to leave the gossip pool.
const leaveTimeout = 10 * time.Second

func leavePool(p *gossip.Pool) error {
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	return errors.Join(p.Leave(ctx), p.Close())
}

// gossipAddresses returns the gossip addresses of the members.
func gossipAddresses(members []*fleet.Member) []netip.AddrPort {
	var addrs []netip.AddrPort
	for _, m := range members {
		addrs = append(addrs, m.Gossip)
	}
	return addrs
}
