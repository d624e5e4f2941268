package consul

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

func TestReadersAreListedWithTheirServices(t *testing.T) {
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		r.publish(registrytest.Service("users", "10.0.1.1:80"), registrytest.Service("web", "10.0.0.1:80"))
		own := r.get(t.Context(), "10.0.0.1:1", web).index
		r.get(t.Context(), "10.0.0.1:2", "/v1/health/service/users")
		r.get(t.Context(), "10.0.0.1:2", "/v1/catalog/services")
		r.get(t.Context(), "10.0.0.2:1", web)
		time.Sleep(time.Minute)
		r.begin(t.Context(), "10.0.0.1:3", withIndex(web, own))
		list := r.Clients()
		if len(list) != 2 || list[0].Peer != "10.0.0.1:3" || len(list[0].Services) != 2 || list[0].Services[1].Acked != list[0].Services[1].Sent || len(list[1].Services) != 1 {
			t.Errorf("the readers are %+v", list)
		}
		time.Sleep(90 * time.Second)
		if list = r.Clients(); len(list) != 1 || len(list[0].Services) != 1 {
			t.Errorf("after a while they are %+v", list)
		}
		r.Close()
	})
}

func TestDrainWaitsForReadersThatAskForIt(t *testing.T) {
	left, stays := netip.MustParseAddrPort("10.0.0.1:80"), netip.MustParseAddrPort("10.0.0.2:80")
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		both, one := registrytest.Service("web", left.String(), stays.String()), registrytest.Service("web", stays.String())
		r.publish(both)
		own := r.get(t.Context(), someone, web).index
		const asks = web + "rollcall-ack=1&"
		r.get(t.Context(), someone, asks)
		held, other := r.begin(t.Context(), someone, withIndex(asks, own)), r.begin(t.Context(), "10.0.0.2:1", withIndex(web, own))
		if r.DrainProgress("web") != nil {
			t.Error("a drain waits though no endpoint has left")
		}
		r.publish(one)
		next := (<-held).index
		<-other
		wants := func(what string, have int, behind ...string) {
			t.Helper()
			heard := r.DrainProgress("web")
			if heard == nil {
				t.Fatalf("%s: a drain waits for no reader", what)
			}
			if got, late := heard(left); got != have || !slices.Equal(late, behind) {
				t.Errorf("%s: %d have heard, not %q; want %d, not %q", what, got, late, have, behind)
			}
			if got, late := heard(stays); got+len(late) != 0 {
				t.Errorf("%s: a drain waits for an endpoint that stays", what)
			}
		}
		wants("once it is answered", 0, " at "+someone)
		moved := r.moved.Load()
		ctx, leave := context.WithCancel(t.Context())
		held = r.begin(ctx, someone, withIndex(asks, next))
		wants("once it asks again", 1)
		if r.moved.Load() == moved {
			t.Error("no drain is notified")
		}
		leave()
		<-held
		wants("once it has left", 0)

		time.Sleep(maxAckWait)
		synctest.Wait()
		if r.DrainProgress("web") != nil {
			t.Errorf("a drain still waits after %v", maxAckWait)
		}
	})
}

func TestDrainWaitsForAReaderOnlyForAWhile(t *testing.T) {
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		r.publish(registrytest.Service("web", "10.0.0.1:80"))
		r.get(t.Context(), someone, web+"rollcall-ack=1")
		r.publish(registrytest.Service("web"))
		synctest.Wait()
		if _, behind := r.DrainProgress("web")(netip.MustParseAddrPort("10.0.0.1:80")); len(behind) != 1 {
			t.Errorf("a drain waits for %q, want one reader", behind)
		}
		moved := r.moved.Load()
		time.Sleep(maxAckWait / 2)
		r.publish(registrytest.Service("users", "10.0.1.1:80"), registrytest.Service("web"))
		time.Sleep(maxAckWait / 2)
		synctest.Wait()
		if r.DrainProgress("web") != nil || r.moved.Load() == moved {
			t.Errorf("a drain still waits after %v, or is not notified", maxAckWait)
		}
	})
}

// A request has up to 64 KiB of headers, and readers are remembered for minutes.
func TestRememberedReadersKeepNoPartOfTheirRequests(t *testing.T) {
	const readers, long = 1000, 60_000
	table := newReaderTable()
	size := func() int {
		var m runtime.MemStats
		runtime.GC() // what pools have kept for other tests is garbage after the second one
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	before := size()
	for i := range readers {
		r := httptest.NewRequest(http.MethodGet, fmt.Sprintf("/v1/health/service/s%d?%s", i, strings.Repeat("x", long/2)), nil)
		r.Header.Set("User-Agent", strings.Repeat("x", long/2))
		table.recordQuery(r, r.URL.Path[len("/v1/health/service/"):], query{})
	}
	if kept := size() - before; len(table.known) != readers || kept > readers*2000 {
		t.Errorf("%d readers keep %d bytes", len(table.known), kept)
	}
}

// Drains would not wait for others, and operators not see them.
func TestReadersOfOneAddressLeaveRoomForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := newReaderTable()
		note := func(from, name string) {
			r := httptest.NewRequest(http.MethodGet, "/", nil)
			r.RemoteAddr = from
			r.Header.Set("User-Agent", name)
			table.recordQuery(r, "web", query{})
		}
		fill := func() {
			for i := range 2 * maxReaders {
				note(someone, fmt.Sprint(i))
			}
		}
		fill()
		if note("10.0.0.2:1", "Prometheus"); len(table.known) != maxReaders/2+1 {
			t.Errorf("%d readers are known, want half of %d and the other one", len(table.known), maxReaders)
		}
		swept := table.lastSweep
		if fill(); table.lastSweep != swept {
			t.Error("all readers are looked at again within a second")
		}
		time.Sleep(readerTTL)
		if table.sweep(time.Now()); len(table.known)+len(table.countByParty) > 0 {
			t.Errorf("%d readers of %d addresses are left", len(table.known), len(table.countByParty))
		}
	})
}
