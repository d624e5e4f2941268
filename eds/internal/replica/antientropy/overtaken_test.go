package antientropy

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Two partitioned servers each store an override for the same host. The later one can arrive
// together with the other server's stamps; the earlier one is reported anyway.
func TestOverrideOvertakenInTheSameMessageIsSent(t *testing.T) {
	dbs := databases(t, 2)
	synctest.Test(t, func(t *testing.T) {
		w := &cluster{t: t}
		for _, db := range dbs {
			w.add(db).override(t, "web", 1)
			time.Sleep(time.Second)
		}
		earlier, later := w.servers[0], w.servers[1]
		made, _ := earlier.Active()
		in := differingBuckets([2]replica.Digest{earlier.Digest(), later.Digest()})
		held := slices.Collect(later.Records(in.has))
		overrides, err := encodeChunks(held, override.Encode)
		if err != nil {
			t.Fatal(err)
		}
		p := &peer[override.Override]{member: new(later.member)}
		earlier.sharer.peers[later.member.ID] = p
		for _, b := range append(overrides, encodeStamps(kindStampsReply, in, stampsOf(slices.Values(held)))) {
			earlier.sharer.Receive(&later.member, b)
		}
		earlier.sharer.processInbox(time.Now())
		if now, _ := earlier.Active(); len(now) != 1 || now[0].Stamp != held[0].Stamp {
			t.Fatalf("it holds %+v", now)
		}
		told := slices.ContainsFunc(p.queue, func(b []byte) bool {
			list, err := override.Decode(b[1:])
			return kind(b[0]) == kindRecords && err == nil && len(list) == 1 && list[0].Stamp == made[0].Stamp
		})
		if !told {
			t.Errorf("the earlier override is not told, of %d messages", len(p.queue))
		}
	})
}

// Of two servers that meet, one asks the other, by their ids.
func TestOvertakenOverrideIsReportedWhicheverServerAsks(t *testing.T) {
	for _, first := range []int{0, 1} {
		withCluster(t, 2, func(w *cluster) {
			byID := slices.SortedFunc(slices.Values(w.servers), func(a, b *server) int { return fleet.CompareIDs(&a.member, &b.member) })
			earlier, later := byID[first], byID[1-first]
			earlier.override(t, "web", 1)
			time.Sleep(time.Second)
			later.override(t, "web", 1)
			time.Sleep(time.Second)
			w.meet(true)
			w.agree(1, time.Second)
			time.Sleep(time.Second)
			if n := later.OvertakenCount(); n != 1 {
				t.Errorf("the server with the later override, number %d, knows of %d that had no effect", 1-first, n)
			}
		})
	}
}
