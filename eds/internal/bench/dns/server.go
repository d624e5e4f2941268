package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// serverPorts holds the loopback ports of rollcall's server and of CoreDNS.
var serverPorts = [2]int{15301, 15302}

// server is a DNS server process and its measurements, one per round.
type server struct {
	name string
	port int
	args []string
	dir  string
	pid  int

	answersPerSecond []float64
	cpuPerAnswer     []time.Duration
	p99Latency       []time.Duration
}

// start starts the server on CPU 0 and waits until it answers.
func (s *server) start(ctx context.Context, dir string) (stop func(), err error) {
	s.dir = dir
	// taskset execs the server, so the process ID is the server's.
	cmd := exec.CommandContext(ctx, "taskset", append([]string{"-c", "0"}, s.args...)...)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	s.pid = cmd.Process.Pid
	stop = func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }
	resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, network, fmt.Sprintf("127.0.0.1:%d", s.port))
	}}
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		found, err := resolver.LookupHost(ctx, "svc-0.rollcall.")
		if err == nil && len(found) == endpointsPerService {
			return stop, nil
		}
		if time.Since(began) > time.Minute {
			stop()
			return nil, fmt.Errorf("%s does not answer: %v, %w", s.name, found, err)
		}
	}
}

// measure runs dnsperf twice: at full speed to measure throughput, and then at a rate that every server can sustain to
// measure latency.
func (s *server) measure(ctx context.Context) error {
	before, began := s.cpuTime(), time.Now()
	// Run for 3 seconds, with 8 clients and up to 200 outstanding queries.
	out, err := s.dnsperf(ctx, "-l", "3", "-q", "200", "-c", "8")
	if err != nil {
		return err
	}
	took := time.Since(began)
	_, text, _ := strings.Cut(string(out), "Queries completed:")
	fields := strings.Fields(text)
	if len(fields) == 0 {
		return fmt.Errorf("dnsperf says %s", out)
	}
	answers, err := strconv.ParseFloat(fields[0], 64)
	if err != nil || answers == 0 {
		return fmt.Errorf("dnsperf says %s", out)
	}
	s.answersPerSecond = append(s.answersPerSecond, answers/took.Seconds())
	s.cpuPerAnswer = append(s.cpuPerAnswer, time.Duration(float64(s.cpuTime()-before)/answers))
	if out, err = s.dnsperf(ctx, "-l", "2", "-Q", strconv.Itoa(latencyQueryRate), "-v"); err != nil {
		return err
	}
	times := parseLatencies(out)
	s.p99Latency = append(s.p99Latency, times[len(times)*99/100])
	return nil
}

// dnsperf runs the load generator dnsperf on CPU 1 against the server, and returns its output.
func (s *server) dnsperf(ctx context.Context, args ...string) ([]byte, error) {
	args = append([]string{
		"-c", "1", "dnsperf", "-s", "127.0.0.1", "-p", strconv.Itoa(s.port), "-e", "-d", filepath.Join(s.dir, "queries"),
	}, args...)
	out, err := exec.CommandContext(ctx, "taskset", args...).Output()
	if err != nil {
		return nil, fmt.Errorf("dnsperf at %s: %w", s.name, err)
	}
	return out, nil
}

// parseLatencies returns the sorted latencies from dnsperf's verbose output, whose lines look like this:
//
//	> NOERROR svc-0.rollcall A 0.000097
func parseLatencies(out []byte) []time.Duration {
	list := []time.Duration{0} // Never empty, so that the caller can always take a percentile.
	for lines := bufio.NewScanner(bytes.NewReader(out)); lines.Scan(); {
		if fields := strings.Fields(lines.Text()); len(fields) == 5 && fields[0] == ">" {
			seconds, _ := strconv.ParseFloat(fields[4], 64)
			list = append(list, time.Duration(seconds*float64(time.Second)))
		}
	}
	slices.Sort(list)
	return list
}

// cpuTime returns the CPU time that the server has used. See proc_pid_stat(5).
func (s *server) cpuTime() time.Duration {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", s.pid)) // On an error, the result is 0.
	_, text, _ := strings.Cut(string(b), ") ")
	var ticks int
	if fields := strings.Fields(text); len(fields) > 12 {
		// These fields are utime and stime, in ticks of 10 ms.
		user, _ := strconv.Atoi(fields[11])
		system, _ := strconv.Atoi(fields[12])
		ticks = user + system
	}
	return time.Duration(ticks) * 10 * time.Millisecond
}
