package probe

import (
	"net/netip"
	"os"
	"runtime"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// These are the limits on the cost of probing 10,000 endpoints.
const (
	costEndpoints = 10_000
	costMemory    = 200 // MB
	costCores     = 0.5
)

// BenchmarkCost probes 10,000 endpoints that other processes serve. It measures its own memory and CPU time, and how
// evenly the probes are spread. It takes about 20 s, and needs one file descriptor for each endpoint.
func BenchmarkCost(b *testing.B) {
	const processes, settle, measured = 5, 5 * time.Second, 10 * time.Second
	var targets []Target
	for range processes {
		servers := start(b, "servers", strconv.Itoa(costEndpoints/processes))
		for range costEndpoints / processes {
			addr, err := netip.ParseAddrPort(servers.line(b))
			if err != nil {
				b.Fatal(err)
			}
			targets = append(targets, Target{ID: ownID, Addr: addr, Kind: fleet.ProbeHTTP, Path: "/healthz"})
		}
	}
	runtime.GC()
	before := residentMB(b)
	p := onRealSockets(b, false)
	var counts slots
	p.opts.OnProbe = counts.add
	p.Watch(sortedTargets(targets))
	began := time.Now()
	// The sleep paces a bounded poll.
	for unknown := costEndpoints; unknown > 0; time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			b.Fatalf("%d endpoints without an answer after a minute", unknown)
		}
		unknown = costEndpoints - countGood(p)
	}
	b.Logf("all answered after %v", time.Since(began).Round(100*time.Millisecond))
	time.Sleep(settle) // Start-up activity must die down before the measurement begins.
	cpu, from := cpuTime(b), time.Now()
	counts.reset()
	time.Sleep(measured) // CPU time is measured over this period.
	cores := float64(cpuTime(b)-cpu) / float64(time.Since(from))
	memory := residentMB(b)
	least, most, all := counts.spread()
	if n := countGood(p); n != costEndpoints {
		b.Errorf("%d endpoints are good, want all", n)
	}

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(memory, "MB")
	b.ReportMetric(memory-before, "MB-grown")
	b.ReportMetric(runtimeMetricMB("/memory/classes/heap/objects:bytes"), "MB-objects")
	b.ReportMetric(runtimeMetricMB("/memory/classes/heap/stacks:bytes"), "MB-stacks")
	b.ReportMetric(cores, "cores")
	b.ReportMetric(all/measured.Seconds(), "probes/s")
	b.ReportMetric(least, "least/50ms")
	b.ReportMetric(most, "most/50ms")
	if memory > costMemory {
		b.Errorf("%.0f MB, at most %d are allowed", memory, costMemory)
	}
	if cores > costCores {
		b.Errorf("%.2f cores, at most %.2f are allowed", cores, costCores)
	}
}

// BenchmarkEvidence measures the cost of syncing the evidence after one endpoint has changed.
func BenchmarkEvidence(b *testing.B) {
	p := New(Options{})
	for i := range costEndpoints {
		p.evidence[target(i).Key] = Evidence{Verdict: Good}
	}
	copied := p.allEvidence()
	b.ReportAllocs()
	for b.Loop() {
		p.setEvidence(target(0).Key, Evidence{Verdict: Good})
		p.SyncEvidence(copied)
	}
}

func countGood(p *Prober) int {
	n := 0
	for _, e := range p.allEvidence() {
		if e.Verdict == Good {
			n++
		}
	}
	return n
}

// slots counts the completed probes in each 50 ms window.
type slots struct {
	from atomic.Int64
	n    [1000]atomic.Int64
}

const slot = 50 * time.Millisecond

func (s *slots) reset() {
	for i := range s.n {
		s.n[i].Store(0)
	}
	s.from.Store(time.Now().UnixNano())
}

func (s *slots) spread() (least, most, all float64) {
	last := int((time.Now().UnixNano() - s.from.Load()) / int64(slot))
	var n []float64
	for i := range min(last, len(s.n)) {
		n = append(n, float64(s.n[i].Load()))
		all += n[i]
	}
	return slices.Min(n), slices.Max(n), all
}

func (s *slots) add(string, time.Duration) {
	if i := (time.Now().UnixNano() - s.from.Load()) / int64(slot); i < int64(len(s.n)) {
		s.n[i].Add(1)
	}
}

// residentMB returns the resident set size of this process.
func residentMB(t testing.TB) float64 {
	t.Helper()
	b, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		t.Fatal(err)
	}
	pages, err := strconv.Atoi(strings.Fields(string(b))[1])
	if err != nil {
		t.Fatal(err)
	}
	return float64(pages*os.Getpagesize()) / 1e6
}

func runtimeMetricMB(name string) float64 {
	s := []metrics.Sample{{Name: name}}
	metrics.Read(s)
	return float64(s[0].Value.Uint64()) / 1e6
}

func cpuTime(t testing.TB) time.Duration {
	t.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
