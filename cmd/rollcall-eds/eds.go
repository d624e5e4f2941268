package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/member"
	"github.com/rollcall-fleet/rollcall/eds"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/sys/gctune"
)

func newEDS() *cobra.Command {
	var (
		flags edsFlags
		check bool
	)
	c := &cobra.Command{
		Use:         "eds",
		Annotations: cli.Service,
		Short:       cli.InEDS["eds"],
		Long: `Joins the gossip pool, turns its upstreams into endpoints, and serves those over
gRPC and REST to every Envoy that asks. Operators override it over HTTP; the console
is at the root of the HTTP address.`,
		Example: `  rollcall eds
  rollcall eds --join 10.0.0.5 --gossip 10.0.0.6:7946 --gossip-key-file gossip.key \
    --xds 10.0.0.6:18000 --xds-cert eds.pem --xds-key eds-key.pem --xds-client-ca ca.pem`,
		Args: cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			opts, stop, err := flags.options(c.Flags())
			if err != nil {
				return err
			}
			defer stop()
			if err := prepareInvitations(&opts, cli.Machine(c)); err != nil {
				return err
			}
			if check {
				if err := opts.CheckFiles(); err != nil {
					return explainEDSError(opterr.Rename(err, edsFlagByOption))
				}
				return cli.WouldStart(c)
			}
			opts.Notify = true
			gctune.CollectEarly()
			defer gctune.Follow()()
			defer reloadOnSIGHUP(c, &flags.logs)()
			return explainEDSError(opterr.Rename(eds.Run(c.Context(), opts), edsFlagByOption))
		},
	}
	flags.add(c.Flags())
	cli.CheckVar(c.Flags(), &check)
	cli.GroupFlags(c, edsFlagGroups)
	return c
}

// edsFlags holds the flags of rollcall eds.
type edsFlags struct {
	opts    eds.Options
	subsets []string
	pool    member.PoolFlags
	access  accessFlags
	trust   edsTrustFlags
	logs    cli.LogFlags
	strict  bool
	ip      netip.Addr
}

func (e *edsFlags) add(fs *pflag.FlagSet) {
	opts, defaults := &e.opts, eds.DefaultOptions()
	cli.StrictVar(fs, &e.strict)
	cli.IPVar(fs, &e.ip, "ip", "IP address of this machine, at which all ports listen; makes the keys and certificates that are missing, so that other machines can join (rollcall invite)")
	cli.AddrPortVar(fs, &opts.HTTP, "http", defaults.HTTP.String(), "address of the API, the console and REST discovery")
	cli.AddrPortVar(fs, &opts.XDS, "xds", defaults.XDS.String(), "address of gRPC discovery")
	fs.BoolVar(&opts.Consul, "consul", false, "answer Consul's API at --http, for programs that find services in Consul, or register there")
	cli.AddrPortVar(fs, &opts.ConsulHTTP, "consul-http", "", "address of a port for Consul's API alone, such as 127.0.0.1:8500, where Consul's clients look by default; turns --consul on")
	cli.AddrPortVar(fs, &opts.Debug, "debug", "", "loopback address of Go's profiles and gRPC's channelz")
	cli.FolderVar(fs, &opts.DataDir, "data-dir", defaultDataDir(), "folder of the database: overrides, their audit, history, remembered members", database.File)
	fs.BoolVar(&opts.Recover, "recover", false, "if the database in --data-dir is damaged, move it aside and start with a new one")
	fs.DurationVar(&opts.ProbeInterval, "probe-interval", defaults.ProbeInterval, "interval between two health probes of an endpoint")
	fs.Float64Var(&opts.Guard, "guard", defaults.Guard, "share of a service's endpoints that may fall silent at once before all are kept in service; 0 turns the guard off")
	fs.DurationVar(&opts.GuardHold, "guard-hold", defaults.GuardHold, "longest time for which the guard keeps endpoints in service")
	fs.Float64Var(&opts.MaxFailed, "max-failed", defaults.MaxFailed, "share of a service's requests from which rollcall status says that they fail, of at least 50 within 10 s; 0 turns that off")
	fs.DurationVar(&opts.Forget, "forget", defaults.Forget, "time for which a service without members keeps its cluster and routes, so that callers receive 503 and not 404")
	fs.StringSliceVar(&e.subsets, "subset-keys", nil, "tags by which requests may choose among the endpoints of a service, with a header such as x-rollcall-tag-version, comma-separated; stage+version for both at once")
	fs.BoolVar(&opts.LeanEndpoints, "lean-endpoints", false, "send endpoints without metadata, but for the tags in --subset-keys, to every Envoy that does not say what it uses of it: a change of a large service then costs an Envoy a quarter")
	fs.IntVar(&opts.Aperture, "aperture", 0, "endpoints of a larger service that each Envoy and gRPC program has, and more where these are few; 0 for all")
	cli.ChoiceVar(fs, &opts.Near, "near", defaults.Near, "endpoints that clients with a locality prefer: those of their zone and then of their region (zone), of their region (region), or none (off)", "zone", "region", "off")
	fs.BoolVar(&opts.BelieveEnvoys, "believe-envoys", false, "take an endpoint out of service while all requests of Envoys to it fail, although its health check passes; at most as many of a service as --guard allows")
	cli.FileVar(fs, &opts.Notifications, "notify", "YAML file of a webhook, or of Alertmanagers, to report problems to that last (docs/notify.md); read again when it changes", cli.Plain)
	fs.Lookup("notify").Value = notifyFile{fs.Lookup("notify").Value}
	cli.ShutdownTimeoutVar(fs, &opts.ShutdownTimeout, defaults.ShutdownTimeout, "time limit of a stop, including requests in flight and leaving the pool")
	e.pool.Add(fs, defaults.Gossip.String(), nil)
	e.access.add(fs)
	addDNSFlags(fs, &opts.DNS)
	e.trust.add(fs)
	e.logs.Add(fs)
}

// options validates the flags, reads the files that they refer to, and returns the server's options. The caller must
// call stop before it exits.
func (e *edsFlags) options(fs *pflag.FlagSet) (opts eds.Options, stop func(), err error) {
	e.applyIPFlag(fs)
	opts = e.opts
	opts.Logger, opts.Version = e.logs.Logger(), cli.ThisBuild().Version
	if err := cli.CheckFiles(opts.Logger.Warn, e.strict, fs); err != nil {
		return opts, nil, err
	}
	if opts.Keys, err = e.pool.Keys(); err != nil {
		return opts, nil, err
	}
	opts.Subsets = parseSubsets(e.subsets)
	otelEnv{os.Getenv, opts.Logger.Warn}.apply(&opts)
	if err := checkEDSOptions(&opts); err != nil {
		return opts, nil, err
	}
	if err := e.pool.Check(e.pool.Gossip); err != nil {
		return opts, nil, err
	}
	opts.Gossip, opts.Advertise, opts.Seeds, opts.Fleet = e.pool.Gossip, e.pool.Advertise, e.pool.Join, e.pool.Fleet
	opts.Profile, opts.KeyFile = e.pool.Profile, e.pool.KeyFile
	if opts.Trust, err = e.trust.trust(); err != nil {
		return opts, nil, err
	}
	stop, err = e.access.apply(&opts, &e.pool)
	return opts, stop, err
}

// applyIPFlag makes --ip the address of every port whose own flag is not set. Unless the user supplied certificates
// from another CA, it also enables the fleet's own CA, so that machines can join.
func (e *edsFlags) applyIPFlag(fs *pflag.FlagSet) {
	if !e.ip.IsValid() {
		return
	}
	for name, addr := range map[string]*netip.AddrPort{"http": &e.opts.HTTP, "xds": &e.opts.XDS, "gossip": &e.pool.Gossip} {
		if !fs.Changed(name) {
			*addr = netip.AddrPortFrom(e.ip, addr.Port())
		}
	}
	e.opts.Machines.Join = !e.access.access.HTTP.Given() && !e.access.access.XDS.Given()
}

// prepareInvitations configures an EDS server that uses the fleet's own CA. If this machine has already joined a fleet,
// the server starts with that fleet's CA, gossip keys and server list. Otherwise the machine joins the new server once
// that is running.
func prepareInvitations(opts *eds.Options, machine joinclient.Folder) (err error) {
	if !opts.Machines.Join {
		return nil
	}
	opts.Machines.Authority, err = machine.Authority()
	// Without a CA the server starts a new fleet, which must not reuse another fleet's keys.
	if err == nil && opts.Machines.Authority != nil {
		opts.Machines.Keys, err = machine.GossipKeys()
		settings, _ := machine.Settings() // If the settings cannot be read, no other servers are known.
		opts.Machines.Known = settings.APIs()
	}
	if err != nil {
		return fmt.Errorf("read what this machine has of its fleet: %w", err)
	}
	if !machine.Joined() {
		opts.Machines.Here = func(ctx context.Context, server, token string) {
			_, err := machine.Join(ctx, joinclient.Options{Server: server, Token: token})
			if err == nil {
				stop := machine.Keep(opts.Logger)
				<-ctx.Done()
				stop()
			} else if ctx.Err() == nil {
				opts.Logger.Warn("the commands of this machine cannot use this server yet", "err", err, "do", "as the user who types them: rollcall join "+server+" TOKEN, with the token of `rollcall invite` elsewhere")
			}
		}
	}
	return nil
}

// explainEDSError marks configuration mistakes as usage errors, and adds advice to the error for a damaged database.
func explainEDSError(err error) error {
	if _, mistake := errors.AsType[eds.Mistake](err); mistake {
		return cli.Usage(err)
	}
	if _, damaged := errors.AsType[*database.DamagedError](err); damaged {
		return fmt.Errorf("%w: put a backup in its place, or start once with --recover, which moves it aside in --data-dir and takes overrides from the other EDS servers", err)
	}
	return err
}

// notifyFile wraps the value of --notify so that the files it refers to get their permissions checked too.
type notifyFile struct{ pflag.Value }

// Named implements cli.Naming.
func (n notifyFile) Named() (files []cli.File) {
	secrets, others := eds.Options{Notifications: n.String()}.NamedFiles()
	for _, path := range secrets {
		files = append(files, cli.File{Flag: "--notify", Path: path, Kind: cli.Secret})
	}
	for _, path := range others {
		files = append(files, cli.File{Flag: "--notify", Path: path, Kind: cli.Certificate})
	}
	return files
}

// edsFlagByOption maps the fields of eds.Options to their flags, so that errors can mention the flag.
var edsFlagByOption = map[string]string{
	"HTTP": "--http", "XDS": "--xds", "Gossip": "--gossip", "Advertise": "--advertise", "Seeds": "--join", "Debug": "--debug", "ConsulHTTP": "--consul-http", "DataDir": "--data-dir",
	"ProbeInterval": "--probe-interval", "Guard": "--guard", "GuardHold": "--guard-hold", "MaxFailed": "--max-failed",
	"Forget": "--forget", "Subsets": "--subset-keys", "Near": "--near", "Aperture": "--aperture", "Reserved": "--reserved-names",
	"DNS": "--dns", "Domain": "--dns-domain",
}

// checkEDSOptions validates the individual flags. It also translates zero values, because 0 selects the default in
// eds.Options but is taken literally in a flag.
func checkEDSOptions(opts *eds.Options) error {
	switch {
	case opts.Guard < 0:
		return cli.Usage(fmt.Errorf("--guard is %v: want 0 (off) to 1", opts.Guard))
	case opts.MaxFailed < 0:
		return cli.Usage(fmt.Errorf("--max-failed is %v: want 0 (off) to 1", opts.MaxFailed))
	case opts.GuardHold <= 0:
		return cli.Usage(fmt.Errorf("--guard-hold is %s: want more than 0; --guard 0 turns the guard off", opts.GuardHold))
	case opts.ProbeInterval == 0:
		return cli.Usage(errors.New("--probe-interval is 0s: want 100ms to 1m"))
	case opts.Forget == 0:
		return cli.Usage(errors.New("--forget is 0s: want 1s or more"))
	case opts.DNS.Rate < 0:
		return cli.Usage(fmt.Errorf("--dns-rate is %d: want 0 (no limit) or more", opts.DNS.Rate))
	}
	opts.Guard, opts.MaxFailed, opts.DNS.Rate = zeroAsDisabled(opts.Guard), zeroAsDisabled(opts.MaxFailed), zeroAsDisabled(opts.DNS.Rate)
	if err := opts.Check(); err != nil {
		return cli.Usage(opterr.Rename(err, edsFlagByOption))
	}
	return nil
}

// defaultDataDir follows the XDG base directory specification.
func defaultDataDir() string {
	if dir := os.Getenv("XDG_STATE_HOME"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "rollcall")
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "rollcall-data"
	}
	return filepath.Join(home, ".local", "state", "rollcall")
}

// parseSubsets parses --subset-keys. Each value is a tag or a set of tags, such as stage+version.
func parseSubsets(texts []string) (sets [][]string) {
	for _, text := range texts {
		set := strings.Split(text, "+")
		for i, tag := range set {
			set[i] = strings.TrimSpace(tag)
		}
		sets = append(sets, set)
	}
	return sets
}
