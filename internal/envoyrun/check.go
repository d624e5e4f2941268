package envoyrun

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"

	"github.com/rollcall-fleet/rollcall/envoy"
)

// Check has Envoy validate the bootstrap, and opens no port. It watches no certificates, so the caller must put those that
// Envoy is to check into o.Bootstrap (see LoadCertificates).
func Check(ctx context.Context, o Options) (err error) {
	r := &runner{Options: o}
	var bootstrap []byte
	if o.BootstrapFile == "" {
		if bootstrap, err = r.generateBootstrap(); err != nil {
			return err
		}
	}
	opts, err := r.prepareProcess(bootstrap)
	if err != nil {
		return err
	}
	return validateBootstrap(ctx, opts)
}

// validateBootstrap runs Envoy in validation mode, which only reads the bootstrap and the files that it refers to.
func validateBootstrap(ctx context.Context, opts envoy.RunOptions) error {
	args := []string{"--mode", "validate", "--log-level", "critical", "--config-path", opts.BootstrapFile}
	if opts.BootstrapFile == "" {
		// Replace --config-path and its value.
		args = append(args[:4], "--config-yaml", string(opts.Bootstrap))
	}
	if out, err := exec.CommandContext(ctx, opts.Path, args...).CombinedOutput(); err != nil {
		return OptionsError{fmt.Errorf("bootstrap rejected by Envoy: %w: %s", err, bytes.TrimSpace(out))}
	}
	return nil
}
