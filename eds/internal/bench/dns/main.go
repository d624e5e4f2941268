// Command dns compares the performance of rollcall's DNS server with CoreDNS's file plugin, using the same records.
// Both servers are pinned to one CPU and dnsperf to another. It is not a test, and fails only if a server does not
// answer. Run it with `make bench-dns` on an otherwise idle machine.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"text/tabwriter"
	"time"
)

const (
	serviceCount        = 1000
	endpointsPerService = 10
	rounds              = 5
	latencyQueryRate    = 10_000 // Queries per second while latency is measured.
)

func main() {
	serve := flag.String("serve", "", "run rollcall's DNS server on this address (used internally)")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	run := compare
	if *serve != "" {
		run = func(ctx context.Context) error { return serveRollcall(ctx, *serve) }
	}
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "compare:", err)
		os.Exit(1)
	}
}

func compare(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "rollcall-dns-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := writeFiles(dir); err != nil {
		return err
	}
	coredns := filepath.Join(dir, "coredns")
	if out, err := exec.CommandContext(ctx, "go", "build", "-C", "e2e/coredns", "-o", coredns).
		CombinedOutput(); err != nil {
		return fmt.Errorf("build CoreDNS: %w\n%s", err, out)
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	servers := []*server{
		{
			name: "rollcall",
			port: serverPorts[0],
			args: []string{self, "-serve", fmt.Sprintf("127.0.0.1:%d", serverPorts[0])},
		},
		{name: "CoreDNS, file", port: serverPorts[1], args: []string{coredns, "-conf", filepath.Join(dir, "Corefile")}},
	}
	for _, s := range servers {
		stop, err := s.start(ctx, dir)
		if err != nil {
			return err
		}
		defer stop()
	}
	for range rounds {
		for _, s := range servers {
			if err := s.measure(ctx); err != nil {
				return err
			}
		}
	}
	return printResults(servers)
}

func printResults(servers []*server) error {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(w, "answers/s\tCPU per answer\tp99 at %d/s\t  medians of %d rounds, %d records\n",
		latencyQueryRate, rounds, serviceCount*endpointsPerService)
	for _, s := range servers {
		fmt.Fprintf(w, "%.0f\t%v\t%v\t  %s\n", median(s.answersPerSecond),
			median(s.cpuPerAnswer).Round(100*time.Nanosecond), median(s.p99Latency), s.name)
	}
	ours, theirs := servers[0], servers[1]
	fmt.Fprintf(w, "%.1f ×\t%.1f ×\t\t  \n", median(ours.answersPerSecond)/median(theirs.answersPerSecond),
		float64(median(theirs.cpuPerAnswer))/float64(median(ours.cpuPerAnswer)))
	return w.Flush()
}

func median[T float64 | time.Duration](list []T) T {
	return slices.Sorted(slices.Values(list))[len(list)/2]
}
