package resources

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// fleetOf returns the registry's input for n healthy members of one service.
func fleetOf(n int) registry.Input {
	in := registry.Input{Now: time.Unix(1, 0), Settled: true, Evidence: make(map[probe.Key]probe.Evidence), ChangedEvidence: map[probe.Key]bool{}}
	for i := range n {
		m := fleet.Member{
			ID: uuid.NewSHA1(uuid.Nil, fmt.Append(nil, i)), Role: fleet.RoleUpstream, Liveness: fleet.Alive, Service: "crowd",
			Endpoint: fleet.Endpoint{Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}), 80), Weight: 1, Health: fleet.Healthy},
			Probe:    fleet.Probe{Kind: fleet.ProbeHTTP, Path: fleet.DefaultHealthPath},
		}
		in.Members = append(in.Members, new(m))
		in.Evidence[probe.KeyOf(&m)] = probe.Evidence{Verdict: probe.Good, Probed: true, Verified: true}
	}
	fleet.SortMembers(in.Members)
	return in
}

// mergeTarget is the target for one iteration of BenchmarkMergeToBytes on an idle core.
const mergeTarget = 2 * time.Millisecond

// BenchmarkMergeToBytes measures the time from a weight change of one of 10,000 members to the encoded response. It
// covers registry.Decide, Update and the encoding.
func BenchmarkMergeToBytes(b *testing.B) {
	in := fleetOf(10_000)
	r, s := registry.New(registry.Options{}), start(DefaultDepartureTimeout)
	change := func(i int) {
		in.Members = slices.Clone(in.Members)
		n := i * 7919 % len(in.Members)
		in.Members[n] = new(*in.Members[n])
		in.Members[n].Endpoint.Weight++
		in.Now = in.Now.Add(time.Millisecond)
	}
	pass := func() int {
		snap, _ := r.Decide(in)
		s.Update(snap)
		return s.services["crowd"].current.Delta().Len()
	}
	pass()
	b.ReportAllocs()
	var took []time.Duration
	for i := 0; b.Loop(); i++ {
		b.StopTimer()
		change(i)
		b.StartTimer()
		began := time.Now()
		if pass() == 0 {
			b.Fatal("the encoded assignment is empty")
		}
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	median, most := took[len(took)/2], took[len(took)*99/100]
	b.ReportMetric(float64(median.Microseconds())/1000, "ms-median")
	b.ReportMetric(float64(most.Microseconds())/1000, "ms-p99")
	verdict := map[bool]string{true: "reached", false: "NOT REACHED"}
	b.Logf("median at most %s: %s, 99th percentile: %s", mergeTarget, verdict[median <= mergeTarget], verdict[most <= mergeTarget])
}
