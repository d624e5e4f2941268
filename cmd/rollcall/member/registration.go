package member

import (
	"log/slog"
	"net/netip"
	"time"

	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
	"github.com/rollcall-fleet/rollcall/upstream"
)

// registrationFlags holds the flags shared by every command that registers an endpoint.
type registrationFlags struct {
	service      upstream.Service
	routes       routeFlags
	settings     settingFlags
	drainTimeout time.Duration
	pool         PoolFlags
	trust        trustFlags
	logs         cli.LogFlags
	insecure     InsecureFlag
	strict       bool

	flags *pflag.FlagSet
}

// add defines the flags on fs. service is the default of --service.
func (r *registrationFlags) add(fs *pflag.FlagSet, service string) {
	addServiceFlags(fs, &r.service, service)
	r.routes.add(fs)
	r.settings = addSettingFlags(fs)
	fs.DurationVar(&r.drainTimeout, "drain-timeout", upstream.DefaultDrainTimeout,
		"maximum time to wait for all Envoys to stop sending requests")
	r.pool.Add(fs, "", []string{"127.0.0.1:7946"})
	r.trust.add(fs)
	r.logs.Add(fs)
	r.insecure.Add(fs)
	cli.StrictVar(fs, &r.strict)
	r.flags = fs
}

// options validates the flags, reads the files that they refer to, and returns the registration options. The gossip
// address is left out, because its default depends on the command.
func (r *registrationFlags) options(logger *slog.Logger) ([]upstream.Option, error) {
	if err := cli.CheckFiles(logger.Warn, r.strict, r.flags); err != nil {
		return nil, err
	}
	keys, err := r.pool.Keys()
	if err != nil {
		return nil, err
	}
	if err := checkService(r.service); err != nil {
		return nil, err
	}
	protocol, err := r.routes.check()
	if err != nil {
		return nil, err
	}
	settings, err := r.settings.parse()
	if err != nil {
		return nil, err
	}
	// The value may be intended, so even --check only warns.
	if warning := userinput.JoinedHeadersWarning(settings.Headers); warning != "" {
		logger.Warn("several headers seem to be on one line", "service", r.service.Name, "reason", warning)
	}
	trust, err := r.trust.options(r.service.Name, r.pool.KeyFile)
	if err != nil {
		return nil, err
	}
	return append([]upstream.Option{
		upstream.WithFleet(r.pool.Fleet), upstream.WithSeeds(r.pool.Join...), upstream.WithKeys(keys...),
		upstream.WithGossipAdvertise(r.pool.Advertised()), upstream.WithProfile(r.pool.Profile),
		upstream.WithDrainTimeout(r.drainTimeout),
		upstream.WithRoute(r.routes.routes...), upstream.WithProtocol(protocol), upstream.WithHTTPSettings(settings),
	}, trust...), nil
}

// checkGossip returns an error if the address cannot be used for gossip, or if other machines can reach it without a
// key. --insecure turns the latter into a periodic warning, which continues until stop is called.
func (r *registrationFlags) checkGossip(logger *slog.Logger, addr netip.AddrPort) (stop func(), err error) {
	if err := r.pool.Check(addr); err != nil {
		return nil, err
	}
	cli.WarnAboutMissingAddresses(logger, addr)
	return r.insecure.Check(logger, GossipAddresses(&r.pool, addr.Addr())...)
}
