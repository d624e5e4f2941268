package eds

import (
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/checkpoint"
	"github.com/rollcall-fleet/rollcall/eds/internal/decide"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe/descriptors"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica/antientropy"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/eds/internal/shutdown"
	"github.com/rollcall-fleet/rollcall/eds/internal/sitecerts"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
	"github.com/rollcall-fleet/rollcall/internal/util/metric"
	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

// baseParts holds what all other parts of an EDS server build on: its configuration, its exclusive resources and the
// state that it stored before the last shutdown.
type baseParts struct {
	opts      Options // Includes the keys that are generated if machines join by invitation.
	zoneScope zoneaware.Scope
	// Publishes the decision loop's Snapshots to the other parts.
	feed              *decide.Feed
	self              fleet.Member
	panicCount        metric.Counts
	unreadableRecords metric.Counts
	catcher           panics.Catcher
	fdBudget          *descriptors.Budget
	reloader          *reload.Watcher
	resources         exclusiveResources
	db                *database.DB
	verifier          *joinserver.CertVerifier // Nil unless machines join by invitation.
	ownInviteEnded    chan struct{}            // Closed when inviteOwnMachine has returned.
	access            accessControl
	memberStore       *checkpoint.Members
	// The members that this server knew before it was restarted.
	remembered []*fleet.Member
	states     *checkpoint.States
	// Each endpoint's state before the restart, and when it entered that state.
	priorStates registry.PriorStates
	departed    []*fleet.Member // The members that had left or died before the restart.
	dismissals  *dismissal.Store

	foreignGossip joinserver.ForeignGossip
}

// openBase acquires the ports and the database, registers their release with stops, and loads the stored state.
func openBase(opts Options, stops *shutdown.Stopper) (*baseParts, error) {
	zoneScope, feed := zoneaware.Scope(opts.Near), decide.NewFeed()
	self := fleet.Member{
		ID:      uuid.New(),
		Role:    fleet.RoleEDS,
		Started: time.Now(),
		Version: fleet.FormatVersion,

		Revision: override.ContainerKeysRevision,
	}
	panicCount, unreadableRecords := newPanicCounter(), newUnreadableCounter()
	catcher := panics.Catcher{Logger: opts.Logger, Count: panicCount.Add}
	fdBudget := descriptors.New(descriptors.Options{Dial: stops.Host.Dial, Logger: opts.Logger})
	reloader := &reload.Watcher{Logger: opts.Logger}

	resources, err := acquire(opts, stops, catcher)
	if err != nil {
		return nil, err
	}
	db := resources.db
	verifier, err := openCertVerifier(&opts, db, self.ID, unreadableRecords.Add)
	if err != nil {
		return nil, err
	}
	access, err := opts.Access.load(reloader, verifier)
	if err != nil {
		return nil, err
	}
	memberStore := checkpoint.NewMembers(db, self.ID, unreadableRecords.Add, opts.Logger)
	remembered, err := memberStore.Load()
	if err != nil {
		return nil, err
	}
	states := checkpoint.NewStates(db, unreadableRecords.Add, opts.Logger)
	priorStates, departed, err := states.Load()
	if err != nil {
		return nil, err
	}
	dismissals, err := dismissal.Open(db, self.ID, unreadableRecords.Add, opts.Logger)
	if err != nil {
		return nil, err
	}
	return &baseParts{
		opts:              opts,
		zoneScope:         zoneScope,
		feed:              feed,
		self:              self,
		panicCount:        panicCount,
		unreadableRecords: unreadableRecords,
		catcher:           catcher,
		fdBudget:          fdBudget,
		reloader:          reloader,
		resources:         resources,
		db:                db,
		verifier:          verifier,
		ownInviteEnded:    make(chan struct{}),
		access:            access,
		memberStore:       memberStore,
		remembered:        remembered,
		states:            states,
		priorStates:       priorStates,
		departed:          departed,
		dismissals:        dismissals,
	}, nil
}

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
