package main

import (
	"errors"
	"fmt"

	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/cmd/internal/provision"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/eds"
)

const letsEncryptDirectory = provision.LetsEncrypt

// acmeFlags holds the flags with which an EDS server orders certificates.
type acmeFlags struct {
	isEnabled bool
	config    eds.AutoHTTPS
}

func (a *acmeFlags) add(fs *pflag.FlagSet) {
	fs.BoolVar(&a.isEnabled, "auto-https", false, "obtain and renew a certificate for each routed host, for Envoys that "+
		"run with --https; this accepts the CA's terms of service (requires --ip)")
	fs.StringVar(&a.config.Directory, "acme-directory", letsEncryptDirectory, "directory URL of the CA for --auto-https")
	cli.FileVar(fs, &a.config.RootsFile, "acme-ca",
		"PEM file with the root certificates that verify --acme-directory (default: the system's)", cli.Certificate)
}

// apply sets opts.AutoHTTPS. opts.Machines.Join must already be set. A flag without effect only causes a warning, because
// stored configuration files and installed units have such flags.
func (a *acmeFlags) apply(fs *pflag.FlagSet, opts *eds.Options) error {
	switch {
	case !a.isEnabled:
		for _, name := range []string{"acme-directory", "acme-ca"} {
			if fs.Changed(name) {
				opts.Logger.Warn("a flag has no effect without --auto-https", "flag", "--"+name)
			}
		}
		return nil
	case !opts.Machines.Join:
		return cli.Usage(errors.New("--auto-https requires the fleet's own CA: set --ip, and no certificates from " +
			"another CA; on a single machine, --ip 127.0.0.1 is enough"))
	case a.config.Directory == "":
		return cli.Usage(fmt.Errorf("--acme-directory is empty: want a URL such as %s", letsEncryptDirectory))
	}
	opts.AutoHTTPS = a.config
	return nil
}
