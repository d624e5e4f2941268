package eds

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/checkpoint"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/sitecheck"
	"github.com/rollcall-fleet/rollcall/eds/internal/sitecheck/sitecall"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
	"github.com/rollcall-fleet/rollcall/internal/util/periodic"
)

// siteChecks connects the checks of the public hosts to the Envoys, the other EDS servers and the disk.
type siteChecks struct {
	*sitecheck.Watcher
	store     *checkpoint.Map[*sitecheck.Record]
	fleetName string
	cluster   *clusterParts
	discovery *xds.Server
}

func openSiteChecks(host hostos.OS, base *baseParts, cluster *clusterParts, readers *readerParts) (*siteChecks, error) {
	store := checkpoint.NewSites(base.db, base.unreadableRecords.Add, base.opts.Logger)
	saved, err := store.Load()
	if err != nil {
		return nil, err
	}
	s := &siteChecks{store: store, fleetName: base.opts.Fleet, cluster: cluster, discovery: readers.discovery}
	s.Watcher = sitecheck.New(sitecheck.Options{
		IsOff:     base.opts.NoSiteChecks,
		Snapshot:  base.feed.Snapshot,
		Servers:   s.servers,
		Operators: siteOperators{base.dismissals},
		MachineAt: s.machineAt,
		Lookup:    host.LookupNetIP,
		Call:      sitecall.Caller{Dial: host.Dial}.Call,
		Saved:     saved,
		Save:      store.Update,

		AwaitsCertificate: cluster.siteCerts.AwaitsCertificate,
	})
	s.publish()
	return s, nil
}

func (s *siteChecks) components() []component {
	return []component{
		{name: "site check checkpoint", run: s.store.Run},
		{name: "site mark publisher", run: s.keepPublishing},
		{name: "site checker", run: s.Run},
	}
}

// keepPublishing runs even if this server's checks are off, because other servers may check its Envoys.
func (s *siteChecks) keepPublishing(ctx context.Context) {
	periodic.Every(ctx, time.Second, s.publish)
}

func (s *siteChecks) publish() {
	own := s.ownState()
	s.cluster.otherServers.ShareSiteState(own)
	s.discovery.SetSiteMark(own.Mark)
}

func (s *siteChecks) ownState() sitecheck.ServerState {
	identity, lastDeparture := s.fleetName, time.Time{}
	if joined := s.cluster.joinHandler; joined != nil {
		identity = fmt.Sprintf("%x", joined.Authority.SigningKey().Public())
		lastDeparture = joined.Store.Roster().LastDeparture()
	}
	return sitecheck.ServerState{
		Mark:          sitecheck.Mark(identity, lastDeparture),
		HasEnvoy:      s.discovery.HasPublicEnvoy(),
		WithholdsMark: s.discovery.WithholdsSiteMark(),
	}
}

func (s *siteChecks) servers() sitecheck.Servers {
	all := s.cluster.otherServers.SiteStates()
	all.States = append(all.States, s.ownState())
	return all
}

func (s *siteChecks) machineAt(addr netip.Addr) (name string, main netip.Addr) {
	if s.cluster.joinHandler == nil {
		return "", netip.Addr{}
	}
	return s.cluster.joinHandler.Store.Roster().MachineAt(addr)
}

// siteOperators implements sitecheck.Operators.
type siteOperators struct{ dismissals *dismissal.Store }

func (o siteOperators) HasRetired(service string, since time.Time) bool {
	return o.dismissals.Current().Covers(string(finding.KindEmpty), service, "", since)
}

func (o siteOperators) HasDismissed(host string, since time.Time) bool {
	return o.dismissals.Current().Covers(string(finding.KindSiteDown), "", host, since)
}
