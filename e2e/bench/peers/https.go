package main

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const (
	// tlsDir is relative to the deployment's directory. It has HOST.crt and HOST.key for each host, and the same two in
	// one file, HOST.pem, in bundleDir, because Caddy loads a directory only in that form.
	tlsDir    = "tls"
	bundleDir = "tls-bundles"

	manyHosts = 200
)

// useHTTPS makes the proxy terminate TLS for a number of hosts, which all lead to the service. Each has a certificate of
// its own with a P-256 key.
func (d *deployment) useHTTPS(numHosts int) error {
	ca, err := certs.NewCA("authority for the benchmark", 0)
	if err != nil {
		return err
	}
	for _, dir := range []string{tlsDir, bundleDir} {
		if err := os.Mkdir(filepath.Join(d.dir, dir), 0o700); err != nil {
			return err
		}
	}
	for i := range numHosts {
		host := fmt.Sprintf("site-%03d.example.org", i)
		chain, key, err := ca.Issue(certs.Leaf{Hosts: []string{host}})
		if err != nil {
			return err
		}
		if err := errors.Join(
			os.WriteFile(filepath.Join(d.dir, tlsDir, host+".crt"), chain, 0o600),
			os.WriteFile(filepath.Join(d.dir, tlsDir, host+".key"), key, 0o600),
			os.WriteFile(filepath.Join(d.dir, bundleDir, host+".pem"), slices.Concat(chain, key), 0o600),
		); err != nil {
			return err
		}
		d.hosts = append(d.hosts, host)
	}
	d.trusted = x509.NewCertPool()
	d.trusted.AddCert(ca.Certificate())
	d.client.Close()
	d.client = testfleet.NewSecureClient(d.measuredHost(), true, d.trusted, d.dialProxy)
	return nil
}

func (d *deployment) servesHTTPS() bool { return len(d.hosts) > 0 }

// measuredHost returns the host that gets the load. It is the middle one, which costs a proxy that searches its hosts in
// order as much as the average host does.
func (d *deployment) measuredHost() string { return d.hosts[len(d.hosts)/2] }

func (d *deployment) url(path string) string { return "https://" + d.measuredHost() + path }

func (d *deployment) dialProxy(ctx context.Context, network, _ string) (net.Conn, error) {
	return d.network.Dialer(proxyMachine)(ctx, network, proxyAddr)
}

// awaitAllHosts waits until every host answers with its own certificate, so that no proxy is measured with fewer hosts.
func (d *deployment) awaitAllHosts(ctx context.Context) error {
	for _, host := range d.hosts {
		client := testfleet.NewSecureClient(host, false, d.trusted, d.dialProxy)
		err := localfleet.Eventually(ctx, func(ctx context.Context) error {
			if a := client.Get(ctx); !succeeded(a) {
				return fmt.Errorf("%s answers with status %d and error %v", host, a.Status, a.Err)
			}
			return nil
		})
		client.Close()
		if err != nil {
			return err
		}
	}
	return nil
}
