package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// tlsCipher is the only cipher that h2load offers, because the proxies would otherwise choose different ones.
const tlsCipher = "TLS_AES_128_GCM_SHA256"

// workload is a way to keep 32 requests in flight.
type workload struct {
	title    string
	protocol string   // The protocol's name in ALPN.
	flags    []string // The flags for h2load.
}

func http1() workload { return workload{"HTTP/1.1", "http/1.1", []string{"--clients=32", "--h1"}} }

func http2() workload {
	return workload{"HTTP/2", "h2", []string{"--clients=8", "--max-concurrent-streams=4"}}
}

// runH2load sends as many GET requests as the proxy can forward in turnTime, and returns their sorted latencies.
func runH2load(ctx context.Context, d *deployment, w workload) ([]time.Duration, error) {
	url := "http://" + service + "/"
	if d.servesHTTPS() {
		url = d.url("/")
	}
	logFile := filepath.Join(d.dir, "h2load.tsv")
	defer os.Remove(logFile) // h2load appends to an existing file.
	program, args := d.network.Command(proxyMachine, "h2load", slices.Concat(w.flags, []string{
		"--tls13-ciphers=" + tlsCipher, "--connect-to=" + proxyAddr, "--log-file=" + logFile,
		fmt.Sprintf("--duration=%dms", turnTime.Milliseconds()), url,
	})...)
	report, err := output(ctx, program, args...)
	if err != nil {
		return nil, err
	}
	if err := checkH2loadReport(report, w.protocol, d.servesHTTPS()); err != nil {
		return nil, err
	}
	log, err := os.ReadFile(logFile)
	if err != nil {
		return nil, err
	}
	return parseLatencies(string(log))
}

// checkH2loadReport rejects a run with failed requests, because a proxy produces errors faster than it forwards
// requests. It also rejects a run in which the proxy has negotiated other settings than the other proxies.
func checkH2loadReport(report, protocol string, usesTLS bool) error {
	required := []string{"Application protocol: " + protocol + "\n", " 0 failed, 0 errored, 0 timeout", " 0 3xx, 0 4xx, 0 5xx"}
	if usesTLS {
		required = append(required, "Cipher: "+tlsCipher+"\n")
	}
	for _, want := range required {
		if !strings.Contains(report, want) {
			return fmt.Errorf("the report of h2load lacks %q:\n%s", want, report)
		}
	}
	return nil
}

// parseLatencies returns the sorted latencies in h2load's log, which has a line for each completed request.
func parseLatencies(log string) ([]time.Duration, error) {
	var latencies []time.Duration
	for line := range strings.Lines(log) {
		var start, status, microseconds int64
		if _, err := fmt.Sscan(line, &start, &status, &microseconds); err != nil {
			return nil, fmt.Errorf("parse the line %q of h2load's log: %w", line, err)
		}
		latencies = append(latencies, time.Duration(microseconds)*time.Microsecond)
	}
	if len(latencies) == 0 {
		return nil, errors.New("h2load has completed no request")
	}
	slices.Sort(latencies)
	return latencies, nil
}
