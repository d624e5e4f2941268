package history

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

var epoch = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// endpoint is 10.0.0.N:80, of the process with this id.
func endpoint(n, id byte, state string, served bool) *registry.Endpoint {
	return &registry.Endpoint{
		Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, n}), 80),
		ID:   uuid.UUID{id}, State: state, Served: served, Since: epoch,
	}
}

func healthy(n, id byte) *registry.Endpoint { return endpoint(n, id, registry.StateHealthy, true) }

func dead(n, id byte) *registry.Endpoint { return endpoint(n, id, registry.StateDead, false) }

func web(endpoints ...*registry.Endpoint) *registry.Snapshot {
	return &registry.Snapshot{Knowledge: registry.Conditions{Settled: true}.Knowledge(), Services: []*registry.Service{{Name: "web", Endpoints: endpoints}}}
}

func openDB(t testing.TB, path string) *bbolt.DB {
	t.Helper()
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true, Timeout: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func open(t testing.TB, db database.Transactor) *History {
	t.Helper()
	h, err := New(Options{DB: db, Unreadable: func(string) {}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// lines are entries as "kind endpoint id state served", oldest first.
func lines(entries []client.StateChange) []string {
	var said []string
	for _, e := range slices.Backward(entries) {
		about := strings.TrimSpace(fmt.Sprintf("%s %s", e.Kind, e.Service))
		if e.Kind == KindEndpoint {
			about = fmt.Sprintf("%s/%d", e.Host.Addr(), processKeyOf(&e).id[0])
		}
		if said = append(said, about+" "+e.State); e.Served {
			said[len(said)-1] += " served"
		}
	}
	return said
}

func want(t *testing.T, h *History, lined ...string) {
	t.Helper()
	if got := lines(h.List(Query{})); !slices.Equal(got, lined) {
		t.Errorf("the history is\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(lined, "\n"))
	}
}

func TestEntriesHaveTheVersionTheMachineAndTheCauseCode(t *testing.T) {
	held := endpoint(1, 1, registry.StateSilent, true)
	held.Held, held.Tags = true, map[string]string{"version": "2", "machine": "web-1"}
	var got []string
	for _, e := range append(diffSnapshots(web(), web(held)), diffSnapshots(web(held), web())...) {
		if e.Kind == KindEndpoint {
			got = append(got, strings.Join([]string{e.State, e.CauseCode, e.Version, e.Machine}, " "))
		}
	}
	if want := []string{"silent guarded 2 web-1", "unknown state 2 web-1"}; !slices.Equal(got, want) {
		t.Errorf("the entries are %q, want %q", got, want)
	}
}

func TestChangesOfStateAreKept(t *testing.T) {
	heavier := healthy(1, 1)
	heavier.Weight = 5
	guarded := web(healthy(1, 1))
	guarded.Services[0].Guard = &registry.Guard{Held: 1}
	isolated := web(healthy(1, 1))
	isolated.Knowledge = registry.Conditions{Settled: true, Isolated: true}.Knowledge()
	for name, tt := range map[string]struct {
		was, now *registry.Snapshot
		want     []string
	}{
		"another weight is none":       {web(healthy(1, 1)), web(heavier), nil},
		"first endpoint":               {web(), web(healthy(1, 1)), []string{"10.0.0.1/1 healthy served", "service web up served"}},
		"last endpoint":                {web(healthy(1, 1)), web(dead(1, 1)), []string{"10.0.0.1/1 dead", "service web down"}},
		"one of two":                   {web(healthy(1, 1), healthy(2, 2)), web(dead(1, 1), healthy(2, 2)), []string{"10.0.0.1/1 dead"}},
		"one that is forgotten":        {web(healthy(1, 1), healthy(2, 2)), web(healthy(2, 2)), []string{"10.0.0.1/1 unknown"}},
		"a dead one that is forgotten": {web(dead(1, 1), healthy(2, 2)), web(healthy(2, 2)), nil},
		"a service that is forgotten":  {web(healthy(1, 1)), &registry.Snapshot{}, []string{"10.0.0.1/1 unknown", "service web down"}},
		"another process at its address": {web(healthy(1, 1)), web(healthy(1, 2), endpoint(1, 1, registry.StateDead, false)),
			[]string{"10.0.0.1/2 healthy served", "10.0.0.1/1 dead"}},
		"order of two processes": {web(healthy(1, 1), dead(1, 2)), web(dead(1, 2), healthy(1, 1)), nil},
		"guard":                  {web(healthy(1, 1)), guarded, []string{"guard web active served"}},
		"end of it":              {guarded, web(healthy(1, 1)), []string{"guard web released served"}},
		"isolation":              {web(healthy(1, 1)), isolated, []string{"guard active served"}},
		"end of isolation":       {isolated, web(healthy(1, 1)), []string{"guard released served"}},
	} {
		t.Run(name, func(t *testing.T) {
			list := diffSnapshots(tt.was, tt.now)
			slices.Reverse(list)
			if got := lines(list); !slices.Equal(got, tt.want) {
				t.Errorf("the changes are %q, want %q", got, tt.want)
			}
		})
	}
}

func TestServiceIsDownBecauseOfAnEndpointThatItHad(t *testing.T) {
	list := diffSnapshots(web(healthy(1, 1)), web(dead(1, 1), dead(2, 2)))
	if last := list[len(list)-1]; last.State != Down || !strings.HasPrefix(last.Cause, "10.0.0.1:80: ") {
		t.Errorf("the service is %s with the cause %q, want 10.0.0.1:80", last.State, last.Cause)
	}
}

func TestHistoryIsFound(t *testing.T) {
	h := open(t, openDB(t, filepath.Join(t.TempDir(), "db")))
	api := registry.Service{Name: "api", Endpoints: []*registry.Endpoint{healthy(3, 3)}}
	h.Record(web(healthy(1, 1), healthy(2, 2)), epoch)
	next := web(dead(1, 1), healthy(2, 2))
	next.Services = slices.Insert(next.Services, 0, &api)
	h.Record(next, epoch.Add(time.Minute))
	for name, tt := range map[string]struct {
		query Query
		want  []string
	}{
		"of a service":    {Query{Service: "api"}, []string{"10.0.0.3/3 healthy served", "service api up served"}},
		"of an endpoint":  {Query{Service: "web", Endpoint: healthy(1, 1).Addr}, []string{"10.0.0.1/1 healthy served", "10.0.0.1/1 dead"}},
		"of a process":    {Query{ID: uuid.UUID{2}}, []string{"10.0.0.2/2 healthy served"}},
		"since a moment":  {Query{Service: "web", Since: epoch.Add(time.Second)}, []string{"10.0.0.1/1 dead"}},
		"only the latest": {Query{Limit: 1}, []string{"10.0.0.1/1 dead"}},
	} {
		t.Run(name, func(t *testing.T) {
			if got := lines(h.List(tt.query)); !slices.Equal(got, tt.want) {
				t.Errorf("found is %q, want %q", got, tt.want)
			}
		})
	}
}

// run runs h in a bubble until stop is called.
func run(h *History) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		h.Run(ctx)
	}()
	return func() {
		cancel()
		<-done
	}
}

func TestCauseOfAGuardIsTrueForEachWayItBeginsAndEnds(t *testing.T) {
	silent := endpoint(1, 1, registry.StateSilent, false)
	guarded := func(g registry.Guard) *registry.Snapshot {
		s := web(healthy(1, 1))
		s.Services[0].Guard = &g
		return s
	}
	for _, tt := range []struct {
		was, now *registry.Snapshot
		want     string
	}{
		{web(healthy(1, 1)), guarded(registry.Guard{Held: 1}), "too many of its endpoints stopped answering at once"},
		{web(healthy(1, 1)), guarded(registry.Guard{Held: 1, Contradicted: 1}), "connections to its endpoints fail, but their processes answer"},
		{guarded(registry.Guard{Held: 1}), web(healthy(1, 1)), "its endpoints answer again, or are known to be dead"},
		{guarded(registry.Guard{Held: 1}), web(silent), "most endpoints answer again, its time was up, or an operator released it: those that are silent are removed"},
	} {
		if got := guardChange(tt.was.Services[0], tt.now.Services[0]); len(got) != 1 || got[0].Cause != tt.want {
			t.Errorf("%+v, want %q", got, tt.want)
		}
	}
}

func TestHistoryOutlivesARestart(t *testing.T) {
	db := openDB(t, filepath.Join(t.TempDir(), "db"))
	synctest.Test(t, func(t *testing.T) {
		h := open(t, db)
		stop := run(h)
		h.Update(&registry.Snapshot{Services: web(healthy(9, 9)).Services}) // not settled
		synctest.Wait()
		guarded := web(healthy(1, 1), healthy(2, 2), healthy(3, 3))
		guarded.Services[0].Guard = &registry.Guard{Held: 1}
		h.Update(guarded)
		time.Sleep(2 * time.Second)
		first := []string{"10.0.0.1/1 healthy served", "10.0.0.2/2 healthy served", "10.0.0.3/3 healthy served", "service web up served", "guard web active served"}
		want(t, open(t, db), first...) // as after a crash
		stop()

		h = open(t, db)
		stop = run(h)
		h.Update(web(healthy(1, 1), dead(2, 2), healthy(4, 4)))
		synctest.Wait()
		stop()
		want(t, open(t, db), append(first, "10.0.0.2/2 dead", "10.0.0.3/3 unknown", "10.0.0.4/4 healthy served", "guard web released served")...)
	})
}

func TestEndpointWhoseEntriesHadNoRoomIsNotNewAfterARestart(t *testing.T) {
	p := lastEntries{}
	e := client.StateChange{At: epoch.Add(time.Hour), Service: "web", Kind: KindEndpoint, Host: healthy(1, 1).Addr, ID: healthy(1, 1).IDText(), State: "healthy", Served: true}
	p[processKeyOf(&e)] = &e
	late := healthy(3, 3)
	late.Since = epoch.Add(2 * time.Hour)
	now := web(healthy(1, 1), healthy(2, 2), late)
	list := diffSnapshots(p.snapshot(now), now)
	if got, want := lines(list), []string{"10.0.0.3/3 healthy served"}; !slices.Equal(got, want) {
		t.Errorf("the changes are %q, want %q", got, want)
	}
}

// wait lets time pass, and what happens until then end.
func wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestRemovalHasItsExposure(t *testing.T) {
	db := openDB(t, filepath.Join(t.TempDir(), "db"))
	h := open(t, db)
	removed := epoch.Add(time.Minute)
	h.Record(web(healthy(1, 1), healthy(2, 2)), epoch)
	h.Record(web(dead(1, 1), healthy(2, 2)), removed)
	h.Record(web(healthy(1, 1), healthy(2, 2)), removed.Add(time.Second))
	h.Record(web(dead(1, 1), healthy(2, 2)), removed.Add(2*time.Second))
	h.startWrite()
	h.finishWrite(<-h.writeDone)
	h.Removals = func(time.Time) []ledger.Removal {
		return []ledger.Removal{{
			Service: "web", At: removed, Endpoints: []ledger.AffectedEndpoint{{Addr: healthy(1, 1).Addr, ID: uuid.UUID{1}}, {Addr: healthy(9, 9).Addr}},
			Clients: 41, Median: 3 * time.Millisecond, Worst: []ledger.SlowClient{{Node: "edge-7", Took: 796 * time.Millisecond}},
		}}
	}
	h.recordExposures(removed.Add(3 * time.Second))
	h.startWrite()
	h.finishWrite(<-h.writeDone)
	want := &client.Exposure{Clients: 41, MedianMS: 3, Worst: []client.SlowClient{{Node: "edge-7", MS: 796}}}
	for _, h := range []*History{h, open(t, db)} {
		for _, e := range h.List(Query{}) {
			if first := e.At.Equal(removed) && e.Kind == KindEndpoint; (first && !reflect.DeepEqual(e.Exposure, want)) || (!first && e.Exposure != nil) {
				t.Errorf("%+v has exposure %+v", e, e.Exposure)
			}
		}
	}
}

// faultyDB is a database that can be full or hang.
type faultyDB struct {
	*bbolt.DB
	full   atomic.Bool
	writes atomic.Int32
	hangs  chan struct{} // until it is closed; nil: not at all
}

func (f *faultyDB) Update(fn func(*bbolt.Tx) error) error {
	f.writes.Add(1)
	if f.hangs != nil {
		<-f.hangs
	}
	if f.full.Load() {
		return errors.New("no space left on device")
	}
	return f.DB.Update(fn)
}

func TestFullDiskStopsNothingAndIsCaughtUpWith(t *testing.T) {
	db := &faultyDB{DB: openDB(t, filepath.Join(t.TempDir(), "db"))}
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		h := open(t, db)
		h.Logger = slog.New(slog.NewTextHandler(&log, nil))
		stop := run(h)
		h.Update(web(healthy(1, 1)))
		wait(2 * time.Second)
		db.full.Store(true)
		for n := range byte(10) {
			h.Update(web(healthy(1, 1), endpoint(2, 2, fmt.Sprint(n), true)))
			wait(2 * time.Second)
		}
		if n := strings.Count(log.String(), "no space left"); n != 1 || db.writes.Load() > 3 {
			t.Errorf("%d writes failed and %d lines say so, want one line:\n%s", db.writes.Load()-1, n, &log)
		}
		if got := len(h.List(Query{})); got != 12 {
			t.Errorf("there are %d entries, want 12", got)
		}
		db.full.Store(false)
		wait(time.Minute)
		if got := len(open(t, db).List(Query{})); got != 12 || !strings.Contains(log.String(), "saving the history has recovered") {
			t.Errorf("%d entries are on disk, want 12:\n%s", got, &log)
		}
		stop()
	})
}

func TestHistoryIsFollowedWhileTheDiskHangs(t *testing.T) {
	db := &faultyDB{DB: openDB(t, filepath.Join(t.TempDir(), "db"))}
	synctest.Test(t, func(t *testing.T) {
		db.hangs = make(chan struct{})
		h := open(t, db)
		stop := run(h)
		for n := range byte(10) {
			h.Update(web(endpoint(1, 1, fmt.Sprint(n), true)))
			wait(time.Second)
		}
		if got := len(h.List(Query{})); got != 11 || db.writes.Load() != 1 {
			t.Errorf("there are %d entries and %d writes, want 11 and 1", got, db.writes.Load())
		}
		close(db.hangs)
		stop()
		if got := len(open(t, db).List(Query{})); got != 11 {
			t.Errorf("%d entries are on disk, want 11", got)
		}
	})
}

func TestUnreadableEntriesAreSkippedCountedAndDeleted(t *testing.T) {
	db := openDB(t, filepath.Join(t.TempDir(), "db"))
	h := open(t, db)
	h.Record(web(healthy(1, 1)), epoch)
	good := h.ring.takeUnsaved()
	good.entries[7], good.entries[8] = []byte("{"), []byte("{}")
	if err := good.write(db); err != nil {
		t.Fatal(err)
	}
	err := db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.Bucket(bucket).CreateBucket([]byte("~ a bucket"))
		return errors.Join(err, tx.Bucket(bucket).Put([]byte("no number"), []byte("{}")))
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, unreadable := range []int{4, 0} {
		counted := ""
		h, err = New(Options{DB: db, Unreadable: func(kind string) { counted += kind }, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		if counted != strings.Repeat(Unreadable, unreadable) {
			t.Errorf("%q was counted, want %d", counted, unreadable)
		}
		want(t, h, "10.0.0.1/1 healthy served", "service web up served")
		if err := h.ring.takeUnsaved().write(db); err != nil {
			t.Fatal(err)
		}
	}
}

// A database outlives its server.
func TestEntriesKeepTheirFormOnDisk(t *testing.T) {
	r := newRing()
	r.add(&client.StateChange{
		At: epoch.Add(6 * time.Millisecond), Service: "web", Host: healthy(1, 1).Addr, ID: healthy(1, 1).IDText(), Kind: KindEndpoint,
		State: registry.StateDead, Cause: "its ports refuse connections",
		Exposure: &client.Exposure{Clients: 41, MedianMS: 3, Worst: []client.SlowClient{{Node: "edge-7", MS: 796}}},
	})
	r.add(&client.StateChange{At: epoch, Service: "web", Kind: KindService, State: Up, Served: true, Cause: "10.0.0.1:80: healthy"})
	r.add(&client.StateChange{At: epoch, Kind: KindGuard, State: Active, Served: true, Cause: "no endpoint answers"})
	var b strings.Builder
	for seq := range r.lastSeq {
		fmt.Fprintf(&b, "%s\n", r.unsaved.entries[seq+1])
	}
	golden.Check(t, "testdata/format.golden", b.String())
}
