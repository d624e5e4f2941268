package history

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/client"
)

// numberedEntry returns the nth of a series of entries that cycle through the given number of endpoints.
func numberedEntry(n, endpoints int, service string) *client.StateChange {
	addr := netip.AddrFrom4([4]byte{10, byte(n % endpoints >> 16), byte(n % endpoints >> 8), byte(n % endpoints)})
	return &client.StateChange{
		At: epoch.Add(time.Duration(n) * time.Second), Service: service, Host: netip.AddrPortFrom(addr, 8080), ID: uuid.NewString(),
		Kind: KindEndpoint, State: "dead", Cause: fmt.Sprintf("entry %d: its ports refuse connections", n),
	}
}

func TestHistoryTakesFourMegabytes(t *testing.T) {
	for name, tt := range map[string]struct {
		endpoints int
		service   func(n int) string
	}{
		"of few endpoints":     {1000, func(int) string { return "web" }},
		"of many endpoints":    {1 << 24, func(int) string { return "web" }},
		"of services that end": {1, func(n int) string { return fmt.Sprintf("%d%s", n, strings.Repeat("x", 200)) }},
	} {
		t.Run(name, func(t *testing.T) {
			before := heapBytes()
			r := newRing()
			for n := range 12_000 {
				r.add(numberedEntry(n, tt.endpoints, tt.service(n)))
				if n%100 == 0 {
					r.takeUnsaved()
				}
			}
			r.takeUnsaved()
			took := heapBytes() - before
			if took > maxRingBytes || took < maxRingBytes/2 {
				t.Errorf("%d entries take %d bytes, want %d at most and not much less", len(r.find(Query{})), took, maxRingBytes)
			}
			t.Logf("%d entries take %d bytes", len(r.find(Query{})), took)
		})
	}
}

func heapBytes() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func TestOldestEntriesGoFirst(t *testing.T) {
	r := newRing()
	const all = 12_000
	for n := range all {
		r.add(numberedEntry(n, 1000, "web"))
	}
	kept := r.find(Query{})
	if len(kept) < 5000 {
		t.Errorf("%d entries are kept", len(kept))
	}
	for i, rec := range kept {
		if rec.seq != uint64(all-i) {
			t.Fatalf("entry %d of the newest is number %d, want %d", i, rec.seq, all-i)
		}
	}
}

func TestAnEndpointHasAHundredEntries(t *testing.T) {
	r := newRing()
	r.add(numberedEntry(1, 2, "web"))
	for n := range 300 {
		r.add(numberedEntry(2*n, 2, "web"))
	}
	kept := r.find(Query{})
	if len(kept) != 101 || kept[0].seq != 301 || kept[99].seq != 202 || kept[100].seq != 1 {
		t.Errorf("%d entries are kept, want the latest 100 of one endpoint and 1 of another", len(kept))
	}
}

// The disk forgets what the ring forgets, whenever it is written to.
func TestDiskHoldsWhatTheRingHolds(t *testing.T) {
	db := openDB(t, filepath.Join(t.TempDir(), "db"))
	r := newRing()
	for n := range 12_000 {
		r.add(numberedEntry(n, 100, "web"))
		if n%1000 == 0 {
			if n == 6000 {
				r.markAllUnsaved()
			}
			if err := r.takeUnsaved().write(db); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := r.takeUnsaved().write(db); err != nil {
		t.Fatal(err)
	}
	on := 0
	err := db.View(func(tx *bbolt.Tx) error {
		return tx.Bucket(bucket).ForEach(func(_, _ []byte) error { on++; return nil })
	})
	if kept := r.find(Query{}); err != nil || on != len(kept) {
		t.Errorf("%d entries are on disk, want %d: %v", on, len(kept), err)
	}
}
