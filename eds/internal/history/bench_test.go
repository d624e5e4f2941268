package history

import (
	"net/netip"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// BenchmarkFlapping is a second in which 100 of 10,000 endpoints flap, in as many Snapshots
// as the registry makes at most, with the write that ends it. One percent of a processor is
// 10 cpu-ms.
func BenchmarkFlapping(b *testing.B) {
	const endpoints, flapping, snapshots = 10_000, 100, 50
	db, err := bbolt.Open(filepath.Join(b.TempDir(), "db"), 0o600, nil)
	if err != nil {
		b.Fatal(err)
	}
	defer db.Close()
	h := open(b, db)
	list := make([]*registry.Endpoint, endpoints)
	for i := range list {
		addr := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), 80)
		list[i] = &registry.Endpoint{Addr: addr, ID: uuid.New(), State: registry.StateHealthy, Served: true}
	}
	var spent time.Duration // in the history
	publish := func(from, to int) {
		list = slices.Clone(list)
		for i := from; i < to; i++ {
			e := *list[i]
			if e.Served = !e.Served; e.Served {
				e.State = registry.StateHealthy
			} else {
				e.State = registry.StateDead
			}
			list[i] = &e
		}
		snap, before := web(list...), cpuTime(b)
		h.Record(snap, time.Now())
		spent += cpuTime(b) - before
	}
	write := func() {
		before := cpuTime(b)
		if h.startWrite(); h.writeDone != nil {
			h.finishWrite(<-h.writeDone)
		}
		spent += cpuTime(b) - before
	}
	publish(0, 0)
	write()
	spent = 0
	for b.Loop() {
		for i := range snapshots {
			publish(i*flapping/snapshots, (i+1)*flapping/snapshots)
		}
		write()
	}
	b.ReportMetric(float64(spent.Microseconds())/1000/float64(b.N), "cpu-ms/op")
}

func cpuTime(t testing.TB) time.Duration {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		t.Fatal(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
