package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	numReloads  = 10
	reloadPause = time.Second // How long the load continues after each reload.

	// Each configuration names its revision, so that a reload that does nothing cannot pass for one that loses nothing.
	firstRevision  = "revision-0"
	revisionHeader = "X-Revision"
)

// These files are in the deployment's directory.
const (
	reloadSocket = "reload.sock"
	rollcallFile = "rollcall.yaml"
	traefikFile  = "dynamic.yaml"
	caddyFile    = "Caddyfile"
	haproxyFile  = "haproxy.cfg"
)

// reloadRepeatedly changes the proxy's configuration under load.
func reloadRepeatedly(ctx context.Context, d *deployment, results samples) error {
	// rollcall's unit makes this setting. It helps any proxy that uses SO_REUSEPORT, so every stack gets it.
	if err := d.network.Within(proxyMachine, func() error {
		return os.WriteFile("/proc/sys/net/ipv4/tcp_migrate_req", []byte("1"), 0o600)
	}); err != nil {
		return fmt.Errorf("set tcp_migrate_req, which needs Linux 5.14: %w", err)
	}
	answers, err := underLoad(ctx, d, func(*load) error {
		for i := 1; i <= numReloads; i++ {
			if err := d.stack.driver.reload(ctx, d, fmt.Sprint("revision-", i)); err != nil {
				return fmt.Errorf("reload %d: %w", i, err)
			}
			if err := backoff.Sleep(ctx, reloadPause); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		results.add(columnReload, countLost(answers))
	}
	return err
}

func clientWithoutKeepAlive(d *deployment) *testfleet.Client {
	return testfleet.NewClientVia(proxyAddr, false, d.network.Dialer(proxyMachine)).WithHost(service)
}

// rollcallConfig puts the revision into Envoy's bootstrap, because no flag adds a response header.
func rollcallConfig(revision string) string { return "node-cluster: " + revision + "\n" }

func (rollcall) reload(ctx context.Context, d *deployment, revision string) error {
	if err := writeConfig(d, rollcallFile, rollcallConfig(revision)); err != nil {
		return err
	}
	if err := runOnProxyMachine(ctx, d, "rollcall", "envoy", "reload", "--reload-socket", reloadSocket); err != nil {
		return err
	}
	admin := d.api(localfleet.DefaultAddresses().Admin)
	return d.proxy.Await(ctx, func(ctx context.Context) error {
		info, err := admin.Expect(ctx, http.StatusOK, http.MethodGet, "/server_info", "")
		if err == nil && !strings.Contains(info, revision) {
			return fmt.Errorf("the admin interface does not show %s", revision)
		}
		return err
	})
}

func traefikConfig(revision string) string {
	return fmt.Sprintf("http: {middlewares: {revision: {headers: {customResponseHeaders: {%s: %s}}}}}", revisionHeader, revision)
}

// Traefik has no reload command. It watches its dynamic configuration, and needs a restart for anything else.
func (consulTraefik) reload(ctx context.Context, d *deployment, revision string) error {
	if err := writeConfig(d, traefikFile, traefikConfig(revision)); err != nil {
		return err
	}
	return awaitRevisionHeader(ctx, d, revision)
}

func (c caddy) reload(ctx context.Context, d *deployment, revision string) error {
	if err := writeConfig(d, caddyFile, c.config(d, revision)); err != nil {
		return err
	}
	if err := runOnProxyMachine(ctx, d, "caddy", "reload", "--config", caddyFile); err != nil {
		return err
	}
	return awaitRevisionHeader(ctx, d, revision)
}

func (h haproxy) reload(ctx context.Context, d *deployment, revision string) error {
	if err := writeConfig(d, haproxyFile, h.config(d, revision)); err != nil {
		return err
	}
	if err := d.proxy.Signal(syscall.SIGUSR2); err != nil {
		return err
	}
	return awaitRevisionHeader(ctx, d, revision)
}

func (bareEnvoy) reload(context.Context, *deployment, string) error {
	return errors.New("the hand-written Envoy cannot reload")
}

// runOnProxyMachine runs one of the tools, and waits until it has succeeded.
func runOnProxyMachine(ctx context.Context, d *deployment, program string, args ...string) error {
	p, err := d.spawn(proxyMachine, program, args...)
	if err != nil {
		return err
	}
	if err := p.Wait(ctx); err != nil {
		return fmt.Errorf("%w: %s", err, p.Tail(3))
	}
	return nil
}

func awaitRevisionHeader(ctx context.Context, d *deployment, revision string) error {
	caller := clientWithoutKeepAlive(d)
	return d.proxy.Await(ctx, func(ctx context.Context) error {
		if got := caller.Get(ctx).Header.Get(revisionHeader); got != revision {
			return fmt.Errorf("the proxy answers with %q instead of %s", got, revision)
		}
		return nil
	})
}
