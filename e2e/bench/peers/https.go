package main

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const (
	// tlsDir is relative to the deployment's directory. It has HOST.crt and HOST.key for each host, and the same two in
	// one file, HOST.pem, in bundleDir, because Caddy loads a directory only in that form.
	tlsDir    = "tls"
	bundleDir = "tls-bundles"

	manyHosts  = 200
	warmUpTime = 500 * time.Millisecond
)

// useHTTPS makes the proxy terminate TLS for a number of hosts, which all lead to the service. Each has a certificate of
// its own with a P-256 key. Call it before startAll.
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
	d.client = localfleet.NewSecureClient(d.measuredHost(), true, d.trusted, d.dialProxy)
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
		client := localfleet.NewSecureClient(host, false, d.trusted, d.dialProxy)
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

// httpsThroughput returns a trial that measures the requests per second over HTTP/2 and then over HTTP/1.1. Both have 32
// requests in flight, like the trial over plain HTTP.
func httpsThroughput(overHTTP2, overHTTP1 column) func(context.Context, *deployment, samples) error {
	return func(ctx context.Context, d *deployment, results samples) error {
		if err := d.awaitAllHosts(ctx); err != nil {
			return err
		}
		rate2, err := runH2load(ctx, d, "h2", "--clients=8", "--max-concurrent-streams=4")
		if err != nil {
			return err
		}
		rate1, err := runH2load(ctx, d, "http/1.1", "--clients=32", "--h1")
		if err != nil {
			return err
		}
		results.add(overHTTP2, rate2)
		results.add(overHTTP1, rate1)
		return nil
	}
}

// runH2load has h2load send as many GET requests as the proxy can forward. protocol is the name in ALPN. Only one cipher
// is offered, because the proxies would otherwise choose different ones.
func runH2load(ctx context.Context, d *deployment, protocol string, flags ...string) (float64, error) {
	program, args := d.network.Command(proxyMachine, "h2load", append(flags,
		"--tls13-ciphers="+tlsCipher, "--connect-to="+proxyAddr,
		fmt.Sprintf("--warm-up-time=%dms", warmUpTime.Milliseconds()),
		fmt.Sprintf("--duration=%dms", throughputTime.Milliseconds()), d.url("/"))...)
	report, err := output(ctx, program, args...)
	if err != nil {
		return 0, err
	}
	return parseH2loadRate(report, protocol)
}

const tlsCipher = "TLS_AES_128_GCM_SHA256"

// parseH2loadRate returns the requests per second in a report of h2load. Like parseWrkRate, it rejects a run with failed
// requests. It also rejects a run in which the proxy has negotiated something else than the other proxies.
func parseH2loadRate(report, protocol string) (float64, error) {
	for _, want := range []string{
		"Cipher: " + tlsCipher + "\n",
		"Application protocol: " + protocol + "\n",
		" 0 failed, 0 errored, 0 timeout",
		" 0 3xx, 0 4xx, 0 5xx",
	} {
		if !strings.Contains(report, want) {
			return 0, fmt.Errorf("the report of h2load lacks %q:\n%s", want, report)
		}
	}
	match := regexp.MustCompile(`finished in \S+, (\S+) req/s`).FindStringSubmatch(report)
	if match == nil {
		return 0, fmt.Errorf("h2load reports no rate:\n%s", report)
	}
	return strconv.ParseFloat(match[1], 64)
}
