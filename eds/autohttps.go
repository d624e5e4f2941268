package eds

import (
	"context"
	"crypto/x509"
	"errors"
	"net/url"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/shutdown"
	"github.com/rollcall-fleet/rollcall/eds/internal/sitecerts"
	"github.com/rollcall-fleet/rollcall/eds/internal/sitecerts/acmeca"
	"github.com/rollcall-fleet/rollcall/eds/internal/sitecerts/dnscheck"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/internal/util/metric"
)

// AutoHTTPS configures automatic certificates for the hosts that Envoys serve over HTTPS. It requires Machines.Join.
type AutoHTTPS struct {
	// Directory is the URL of an ACME CA's directory. Setting it enables the feature, and accepts that CA's terms.
	Directory string
	// RootsFile is a PEM file with the root certificates that verify the CA's server. The default is the system's roots.
	RootsFile string
}

func (o Options) checkAutoHTTPS() error {
	if o.AutoHTTPS.Directory == "" {
		return nil
	}
	var errs []error
	if u, err := url.Parse(o.AutoHTTPS.Directory); err != nil || u.Scheme != "https" || u.Hostname() == "" {
		errs = append(errs, opterr.Errorf("%s is %q: want an https URL", opterr.Name("Directory"), o.AutoHTTPS.Directory))
	}
	if !o.Machines.Join {
		errs = append(errs, opterr.Errorf("%s requires the fleet's own CA, from whose key the ACME account is derived",
			opterr.Name("AutoHTTPS")))
	}
	return errors.Join(errs...)
}

// roots returns nil for the system's roots.
func (a AutoHTTPS) roots() (*x509.CertPool, error) {
	if a.RootsFile == "" {
		return nil, nil
	}
	list, err := certs.Read(a.RootsFile)
	if err != nil {
		return nil, opterr.Errorf("%s: %w", opterr.Name("RootsFile"), err)
	}
	pool := x509.NewCertPool()
	for _, c := range list {
		pool.AddCert(c)
	}
	return pool, nil
}

// openSiteCerts adds the manager of the automatic certificates and its component to cluster, if the feature is on.
func (cluster *clusterParts) openSiteCerts(base *baseParts, stops *shutdown.Stopper) error {
	config, joinHandler := base.opts.AutoHTTPS, cluster.joinHandler
	if config.Directory == "" {
		return nil
	}
	roots, err := config.roots()
	if err != nil {
		return Mistake{err}
	}
	if roots != nil {
		if cluster.acmeRoots, err = certs.ReadAsPEM(config.RootsFile); err != nil {
			return Mistake{err}
		}
	}
	ca, err := acmeca.New(config.Directory, roots, joinHandler.Authority.SigningKey().Seed(), base.opts.Logger)
	if err != nil {
		return err
	}
	thumbprint, err := ca.Thumbprint()
	if err != nil {
		return err
	}
	manager, err := sitecerts.Open(sitecerts.Options{
		Self:       joinHandler.Servers()[0].Gossip, // Servers lists this server first.
		Directory:  config.Directory,
		Thumbprint: thumbprint,
		CA:         ca,
		Check:      dnscheck.Checker{Thumbprint: thumbprint, Lookup: stops.Host.LookupNetIP, Dial: stops.Host.Dial}.Check,
		Routes: func() (*route.Table, bool) {
			snap := base.feed.Snapshot()
			return snap.Routes, snap.Knowledge.MayDenyExistence()
		},
		LastRevocation: func() time.Time { return joinHandler.Store.Roster().LastSiteKeysRevocation() },
		Peers:          joinHandler.PeerAPIs,
		Pull: func(ctx context.Context, peer string, after sitekeys.Cursor) (sitecerts.PeerResponse, error) {
			return sitekeys.Exchange[sitecerts.PeerResponse](ctx, joinHandler.DialPeer, peer, sitekeys.Request{After: after})
		},
		DB:     base.db,
		Logger: base.opts.Logger,
	})
	if err != nil {
		return err
	}
	run := func(ctx context.Context) {
		defer ca.Close()
		manager.Run(ctx)
	}
	cluster.siteCerts = manager
	cluster.joinComponents = append(cluster.joinComponents,
		component{name: "site certificate manager", run: run, metrics: siteCertMetrics(manager)})
	return nil
}

func siteCertMetrics(manager *sitecerts.Manager) []prometheus.Collector {
	left := prometheus.NewDesc("rollcall_site_certificate_remaining_ratio",
		"The share of its lifetime that a host's automatic certificate has left. 0 if it has expired or is missing.",
		[]string{"host"}, nil)
	return []prometheus.Collector{metric.Set{Descs: []*prometheus.Desc{left}, Read: func(w metric.Writer) {
		now := time.Now()
		for _, c := range manager.List(now) {
			switch {
			case c.NextOrder.IsZero(): // Nobody needs this certificate, so it may expire.
			case c.Expires.After(now):
				w.Gauge(left, min(1, c.Expires.Sub(now).Seconds()/c.Expires.Sub(c.ValidFrom).Seconds()), c.Host)
			default:
				w.Gauge(left, 0, c.Host)
			}
		}
	}}}
}
