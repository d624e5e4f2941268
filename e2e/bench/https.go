package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

// handshakeRow compares Envoy's CPU time for a TLS handshake in two configurations: the listener that rollcall
// generates for --tls-dir, and a minimal hand-written one. The result is the first as a percentage of the second.
var handshakeRow = row{
	name:      "Envoy's CPU time per TLS handshake with --tls-dir, relative to a hand-written listener",
	want:      target{median: encodeCount(105)},
	unit:      percent,
	maxTrials: 20,
	setup:     handshakeSetup,
}

// referenceBootstrap has a listener that selects its certificate by SNI, as shown in Envoy's documentation. Compared
// with a single-certificate listener that ignores SNI, --tls-dir was measured at 106%.
const referenceBootstrap = `
admin: {address: {socket_address: {address: 127.0.0.1, port_value: %d}}}
static_resources:
  listeners:
  - address: {socket_address: {address: 127.0.0.1, port_value: %d}}
    listener_filters:
    - name: envoy.filters.listener.tls_inspector
      typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.listener.tls_inspector.v3.TlsInspector}
    filter_chains:
    - filter_chain_match: {server_names: [shop.example.test]}
      transport_socket:
        name: envoy.transport_sockets.tls
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
          common_tls_context:
            alpn_protocols: [h2, http/1.1]
            tls_certificates: [{certificate_chain: {filename: %[3]s.crt}, private_key: {filename: %[3]s.key}}]
      filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: http
          route_config: {virtual_hosts: [{name: all, domains: ["*"], routes: [{match: {prefix: /}, direct_response: {status: 200}}]}]}
          http_filters:
          - name: envoy.filters.http.router
            typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
`

const (
	handshakesPerBatch   = 200
	handshakeConcurrency = 4
)

func handshakeSetup(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	ca, err := certs.NewCA("bench", 0)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "shop.example.test", MinVersion: tls.VersionTLS13}
	config.RootCAs.AddCert(ca.Certificate())
	certPrefix := filepath.Join(f.Dir, "certificates", "shop")
	if err := writeCertificate(ca, certPrefix, config.ServerName); err != nil {
		return nil, err
	}
	if _, err := f.EDS(ctx); err != nil {
		return nil, err
	}
	rollcallEnvoy, err := f.StartDynamicEnvoy("delta-ads", "--tls-dir", filepath.Dir(certPrefix))
	if err != nil {
		return nil, err
	}
	referenceEnvoy, referenceAddr, err := startReferenceEnvoy(f, certPrefix)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) (time.Duration, error) {
			var took [2]time.Duration
			for range 5 { // Alternate, because the machine's speed varies over time.
				for i, e := range []struct {
					*localfleet.Process
					referenceAddr string
				}{{rollcallEnvoy, f.Addresses.Listener}, {referenceEnvoy, referenceAddr}} {
					used, err := envoyCPUDuring(ctx, e.Process, func(ctx context.Context) error {
						return runHandshakes(ctx, e.referenceAddr, config)
					})
					if err != nil {
						return 0, err
					}
					took[i] += used
				}
			}
			return encodeCount(int(100 * took[0] / took[1])), nil
		}, rollcallEnvoy.Await(ctx, func(ctx context.Context) error {
			if err := runHandshakes(ctx, f.Addresses.Listener, config); err != nil {
				return err
			}
			return runHandshakes(ctx, referenceAddr, config)
		})
}

// edgeRows returns benchmarks that kill an upstream, with and without HTTPS, behind an Envoy that gets its whole
// configuration from the EDS server (a dynamic Envoy).
func edgeRows() []row {
	return []row{
		{
			name:      "kill -9 behind HTTPS → last failed request",
			want:      wantMax(10 * time.Millisecond),
			maxTrials: 30,
			setup:     killBehindDynamicEnvoy(true),
		},
		{
			name:      "kill -9 behind HTTP, the same Envoy → last failed request",
			want:      wantMax(10 * time.Millisecond),
			maxTrials: 30,
			setup:     killBehindDynamicEnvoy(false),
		},
	}
}

func killBehindDynamicEnvoy(useHTTPS bool) func(context.Context, *testfleet.Fleet) (trial, error) {
	return func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
		client, args := testfleet.NewClient(f.Addresses.Listener, true).WithHost(f.Service), []string(nil)
		if useHTTPS {
			ca, err := certs.NewCA("bench", 0)
			if err != nil {
				return nil, err
			}
			dir, trusted := filepath.Join(f.Dir, "certificates"), x509.NewCertPool()
			if err := writeCertificate(ca, filepath.Join(dir, "service"), f.Service); err != nil {
				return nil, err
			}
			trusted.AddCert(ca.Certificate())
			args, client = []string{"--tls-dir", dir}, testfleet.NewSecureClient(f.Service,
				true, trusted, func(ctx context.Context, network, _ string) (net.Conn, error) {
					return new(net.Dialer).DialContext(ctx, network, f.Addresses.Listener)
				})
		}
		if err := startDynamic(ctx, f, args...); err != nil {
			return nil, err
		}
		for range bystanders {
			if _, err := startUpstream(ctx, f); err != nil {
				return nil, err
			}
		}
		return func(ctx context.Context) (time.Duration, error) {
			u, err := startUpstream(ctx, f)
			if err != nil {
				return 0, err
			}
			return measureRemovalUnderLoad(ctx, f, localfleet.StartLoad(ctx, client, loadRate), f.Service,
				u, func(_ context.Context, u *localfleet.Upstream) error { return u.Signal(syscall.SIGKILL) })
		}, nil
	}
}

// writeCertificate issues a certificate for host, and writes it to certPrefix.crt and certPrefix.key.
func writeCertificate(ca *certs.CA, certPrefix, host string) error {
	cert, key, err := ca.Issue(certs.Leaf{Hosts: []string{host}})
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(certPrefix), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(certPrefix+".crt", cert, 0o600); err != nil {
		return err
	}
	return os.WriteFile(certPrefix+".key", key, 0o600)
}

// startReferenceEnvoy starts an Envoy with referenceBootstrap, and returns its process and listener address.
func startReferenceEnvoy(f *testfleet.Fleet, certPrefix string) (p *localfleet.Process, addr string, err error) {
	var ports [2]int
	for i := range ports {
		if ports[i], err = freeport.Get(); err != nil {
			return nil, "", err
		}
	}
	file := filepath.Join(f.Dir, "by-hand.yaml")
	if err := os.WriteFile(file,
		fmt.Appendf(nil, referenceBootstrap, ports[0], ports[1], certPrefix), 0o600); err != nil {
		return nil, "", err
	}
	p, err = f.StartEnvoyWithBootstrap(file)
	return p, localfleet.LoopbackAddr(ports[1]), err
}

// envoyCPUDuring returns the CPU time that p's child Envoy uses while do runs.
func envoyCPUDuring(ctx context.Context, p *localfleet.Process, do func(context.Context) error) (time.Duration, error) {
	pid, err := envoyPIDOf(p)
	if err != nil {
		return 0, err
	}
	return cpuDuring(ctx, pid, do)
}

// envoyPIDOf returns the process ID of p's child Envoy.
func envoyPIDOf(p *localfleet.Process) (int, error) {
	children, err := scenarios.ChildPIDs(p)
	if err != nil || len(children) == 0 {
		return 0, fmt.Errorf("%s runs no Envoy (%w)", p.Name, err)
	}
	return children[0], nil
}

// cpuDuring returns the CPU time that a process uses while do runs.
func cpuDuring(ctx context.Context, pid int, do func(context.Context) error) (time.Duration, error) {
	before, err := scenarios.CPUTimeOfPID(pid)
	if err != nil {
		return 0, err
	}
	if err := do(ctx); err != nil {
		return 0, err
	}
	after, err := scenarios.CPUTimeOfPID(pid)
	return after - before, err
}

// runHandshakes opens and closes a batch of TLS connections.
func runHandshakes(ctx context.Context, addr string, config *tls.Config) error {
	var group errgroup.Group
	for range handshakeConcurrency {
		group.Go(func() error {
			for range handshakesPerBatch / handshakeConcurrency {
				conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", addr)
				if err != nil {
					return err
				}
				if err := conn.Close(); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return group.Wait()
}
