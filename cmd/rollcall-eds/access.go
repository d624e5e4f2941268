package main

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/cmd/internal/exposure"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/member"
	"github.com/rollcall-fleet/rollcall/eds"
	"github.com/rollcall-fleet/rollcall/internal/certs"
)

// These hints tell the user which flags secure an address.
const (
	xdsAuthHint  = "--xds-cert FILE --xds-key FILE --xds-client-ca FILE (rollcall certs init makes some for trials)"
	httpAuthHint = "--http-cert FILE --http-key FILE with --http-tokens FILE (rollcall keygen token) or " +
		"--http-client-ca FILE"
)

// accessFlags holds the flags for authentication, authorization and limits on an EDS server's ports.
type accessFlags struct {
	insecure member.InsecureFlag
	access   eds.Access
}

func (a *accessFlags) add(fs *pflag.FlagSet) {
	a.insecure.Add(fs)
	x, defaults := &a.access, eds.DefaultOptions().Access
	cli.FileVar(fs, &x.Tokens, "http-tokens",
		"file of bearer tokens for the HTTP port (see rollcall keygen token); reloaded when it changes", cli.NonSecret)
	fs.StringSliceVar(&x.Registrars, "http-registrars", nil,
		"SPIFFE IDs or common names of client certificates that may only register endpoints")
	fs.StringSliceVar(&x.Operators, "http-operators",
		nil, "SPIFFE IDs or common names of client certificates that may read and write")
	fs.StringSliceVar(&x.Viewers, "http-viewers", nil, "SPIFFE IDs or common names of client certificates that may read")
	fs.StringSliceVar(&x.Hosts, "http-host", nil,
		"Host header values to accept on the HTTP port, in addition to loopback names and --http; * for any")
	fs.IntVar(&x.Rate, "http-rate", defaults.Rate,
		"maximum requests per second per address, excluding discovery; 0 for no limit")
	fs.IntVar(&x.DiscoveryRate, "http-discovery-rate", defaults.DiscoveryRate,
		"maximum discovery requests per second per address; 0 for no limit")
	fs.IntVar(&x.Connections, "max-connections", defaults.Connections,
		"maximum number of open connections per address, counted separately for --http and --xds")
	cli.FileVar(fs, &x.Policy, "xds-policy", "YAML file that lists the services each Envoy may read, by "+
		"certificate or node ID, such as envoy-1: [payments, users]; reloaded when it changes", cli.NonSecret)
	fs.IntVar(&x.Clients, "xds-max-clients", defaults.Clients, "maximum number of xDS streams and polling clients")
	fs.IntVar(&x.Streams, "xds-max-streams", defaults.Streams,
		"maximum number of streams per connection; additional ones wait")
	fs.IntVar(&x.Names, "xds-max-names", defaults.Names, "maximum number of services that one stream may subscribe to")
	fs.IntVar(&x.NameBytes, "xds-max-name-bytes", defaults.NameBytes,
		"maximum total bytes of the service names that one stream subscribes to")
	fs.Int64Var(&x.RequestBytes, "max-request-bytes", defaults.RequestBytes,
		"maximum total bytes of requests being read at the same time")
	fs.BoolVar(&x.CutExpired, "xds-cut-expired", false, "close the streams of clients whose certificate has expired")
	fs.IntVar(&x.Overrides, "max-overrides", defaults.Overrides, "maximum number of active overrides")
	fs.IntVar(&x.Readers, "max-event-readers", defaults.Readers, "maximum number of concurrent GET /events requests")
	fs.IntVar(&x.Held, "max-held", defaults.Held,
		"maximum number of registration requests held open (PUT /register/...?hold=true)")
	fs.IntVar(&x.Blocking, "max-blocking", defaults.Blocking,
		"maximum number of Consul blocking queries; one address may use half of them")
	addCertFlags(fs, &a.access.HTTP, "http", "the HTTP port")
	addCertFlags(fs, &a.access.XDS, "xds", "the gRPC port")
}

func addCertFlags(fs *pflag.FlagSet, f *certs.Files, flagPrefix, portDescription string) {
	cli.FileVar(fs, &f.Cert, flagPrefix+"-cert",
		"PEM certificate chain for "+portDescription+"; reloaded when it changes", cli.Certificate)
	cli.FileVar(fs, &f.Key, flagPrefix+"-key", "PEM private key for --"+flagPrefix+"-cert", cli.Secret)
	cli.FileVar(fs, &f.PeerCA, flagPrefix+"-client-ca",
		"PEM file with the CA certificates that verify clients of "+portDescription, cli.Certificate)
}

// apply validates the flags, checks that no address in opts is exposed without authentication, and copies the flags to
// opts. The caller must call stop before it exits.
func (a *accessFlags) apply(opts *eds.Options, pool *member.PoolFlags) (stop func(), err error) {
	for port, files := range map[string]certs.Files{"http": a.access.HTTP, "xds": a.access.XDS} {
		if err := files.Check(port); err != nil {
			return nil, cli.Usage(err)
		}
	}
	if err := a.checkLimits(); err != nil {
		return nil, cli.Usage(err)
	}
	opts.Access = a.access
	opts.Access.Rate, opts.Access.DiscoveryRate = zeroAsDisabled(a.access.Rate), zeroAsDisabled(a.access.DiscoveryRate)
	if opts.Machines.Join { // The server creates credentials for every port except DNS.
		return a.insecure.Check(opts.Logger, exposure.Address{
			Flag:     "--dns",
			Addr:     opts.DNS.Address.Addr(),
			Secured:  len(opts.DNS.Allow) > 0,
			AuthHint: dnsAuthHint,
		})
	}
	return a.insecure.Check(opts.Logger, append(member.GossipAddresses(pool, netip.Addr{}),
		exposure.Address{
			Flag:     "--http",
			Addr:     opts.HTTP.Addr(),
			Secured:  isHTTPSecured(a.access.HTTP.Cert, a.access.Tokens, a.access.HTTP.PeerCA),
			AuthHint: httpAuthHint,
		},
		exposure.Address{
			Flag:     "--consul-http",
			Addr:     opts.ConsulHTTP.Addr(),
			Secured:  isHTTPSecured(a.access.HTTP.Cert, a.access.Tokens, a.access.HTTP.PeerCA),
			AuthHint: httpAuthHint,
		},
		exposure.Address{
			Flag:     "--xds",
			Addr:     opts.XDS.Addr(),
			Secured:  a.access.XDS.PeerCA != "",
			AuthHint: xdsAuthHint,
		},
		exposure.Address{
			Flag:     "--dns",
			Addr:     opts.DNS.Address.Addr(),
			Secured:  len(opts.DNS.Allow) > 0,
			AuthHint: dnsAuthHint,
		},
	)...)
}

// isHTTPSecured reports whether these files secure the HTTP port. Tokens are not enough without TLS, because they could
// be read on the network.
func isHTTPSecured(cert, tokens, clientCA string) bool {
	return cert != "" && (tokens != "" || clientCA != "")
}

// zeroAsDisabled converts a flag for which 0 means "disabled" to the convention of eds.Options, where 0 selects the
// default and -1 disables.
func zeroAsDisabled[N int | float64](n N) N {
	if n == 0 {
		return -1
	}
	return n
}

func (a *accessFlags) checkLimits() error {
	for flag, n := range map[string]int{"http-rate": a.access.Rate, "http-discovery-rate": a.access.DiscoveryRate} {
		if n < 0 || n > 1_000_000 {
			return fmt.Errorf("--%s is %d: want 0 (no limit) to 1000000", flag, n)
		}
	}
	for flag, n := range map[string]int{"xds-max-clients": a.access.Clients,
		"xds-max-streams": a.access.Streams, "xds-max-names": a.access.Names,
		"max-overrides": a.access.Overrides, "max-event-readers": a.access.Readers,
		"max-blocking": a.access.Blocking, "max-held": a.access.Held, "max-connections": a.access.Connections} {
		if n < 1 || n > 1_000_000 {
			return fmt.Errorf("--%s is %d: want 1 to 1000000", flag, n)
		}
	}
	for flag, n := range map[string]int64{
		"xds-max-name-bytes": int64(a.access.NameBytes),
		"max-request-bytes":  a.access.RequestBytes,
	} {
		if n < 1<<16 || n > 1<<40 {
			return fmt.Errorf("--%s is %d: want 65536 (64 KiB) or more", flag, n)
		}
	}
	if a.access.HTTP.PeerCA == "" && len(a.access.Viewers)+len(a.access.Operators)+len(a.access.Registrars) > 0 {
		return errors.New("--http-viewers, --http-operators and --http-registrars refer to client certificates: " +
			"pass --http-client-ca too")
	}
	return nil
}
