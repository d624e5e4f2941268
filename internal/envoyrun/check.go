package envoyrun

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/rollcall-fleet/rollcall/envoy"
)

// Check has Envoy validate the bootstrap, and opens no port. It watches no certificates, so the caller must put those that
// Envoy is to check into o.Bootstrap (see LoadCertificates).
func Check(ctx context.Context, o Options) (err error) {
	r := &runner{Options: o}
	r.readVersion(ctx)
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("read Envoy's version: %w", err)
	}
	var bootstrap []byte
	if o.BootstrapFile == "" {
		if err := r.loadErrorPage(true /* isStrict */); err != nil {
			return err
		}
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
	file := opts.BootstrapFile
	if file == "" {
		// With a few certificates, the bootstrap is longer than the 128 KiB that Linux allows for an argument.
		dir, err := os.MkdirTemp("", "rollcall-check-*")
		if err != nil {
			return fmt.Errorf("create a directory for the bootstrap: %w", err)
		}
		defer os.RemoveAll(dir)
		file = filepath.Join(dir, "bootstrap.yaml")
		if err := os.WriteFile(file, opts.Bootstrap, 0o600); err != nil {
			return fmt.Errorf("write the bootstrap: %w", err)
		}
	}
	args := []string{"--mode", "validate", "--log-level", "critical", "--config-path", file}
	if out, err := exec.CommandContext(ctx, opts.Path, args...).CombinedOutput(); err != nil {
		return OptionsError{fmt.Errorf("bootstrap rejected by Envoy: %w: %s", err, bytes.TrimSpace(out))}
	}
	return nil
}
