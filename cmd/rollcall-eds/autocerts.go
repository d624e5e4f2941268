package main

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// This file has the checks and defaults that --https adds to `rollcall envoy run`.

// applyAuto rejects what conflicts with --https, and sets the defaults that it implies.
func (h *httpsFlags) applyAuto(fs *pflag.FlagSet, o *envoy.Options) error {
	_, _, _, isJoined := joinclient.EnvoyFilePaths(o.TLS.CA, o.TLS.Cert, o.TLS.Key)
	switch {
	case !h.isAuto:
		return nil
	case fs.Changed("service"), fs.Changed("dynamic") && !o.Dynamic:
		return cli.Usage(errors.New("--https serves the fleet's routes, so it requires --dynamic instead of --service"))
	case !isJoined:
		return cli.Usage(errors.New("--https requires the certificate of a machine that has joined the fleet: run " +
			"`rollcall invite --role envoy --https` on an EDS server, and the command that it prints here"))
	}
	o.Dynamic = true
	if !fs.Changed("listen") {
		o.Listener = netip.AddrPortFrom(netip.IPv6Unspecified(), 443)
	}
	if !fs.Changed("redirect") {
		h.https.Redirect = netip.AddrPortFrom(netip.IPv6Unspecified(), 80)
	}
	for _, addr := range []*netip.AddrPort{&o.Listener, &h.https.Redirect} {
		if addr.Addr() == netip.IPv6Unspecified() && !hasIPv6() {
			*addr = netip.AddrPortFrom(netip.IPv4Unspecified(), addr.Port())
		}
	}
	return nil
}

func hasIPv6() bool {
	lis, err := net.Listen("tcp6", "[::1]:0")
	return err == nil && lis.Close() == nil
}

// siteKeysDir returns where the automatic certificates are kept between runs. systemd sets STATE_DIRECTORY.
func siteKeysDir() string {
	state, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":")
	if state == "" {
		state = defaultDataDir() + "-envoy"
	}
	return filepath.Join(state, "https")
}
