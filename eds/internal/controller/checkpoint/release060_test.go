package checkpoint

import (
	"log/slog"
	"net/netip"
	"os"
	"reflect"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/reports/outcomes"
	"github.com/rollcall-fleet/rollcall/eds/internal/sitecheck"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

// The files have the bytes that 0.6.0 wrote, with the fields that it added. Never write them again. The fleets in compat/
// lack these records, because they exist only during an outage.
func TestOutageRecordsOfAnEarlierReleaseOpenComplete(t *testing.T) {
	at := func(minute int) time.Time { return time.Date(2026, 1, 2, 3, minute, 5, 6_000_000, time.UTC) }
	ip := netip.MustParseAddr("192.0.2.1")

	assertLoads(t, NewSites, "site checks", "site-0.6.0.json", &sitecheck.Record{
		AddedAt:   at(1),
		IsWatched: true,
		Addresses: []sitecheck.Address{{
			IP: ip, AddedAt: at(2), Failures: 0b111, BadAnswers: 0b101, Reason: sitecheck.ReasonExpired, DownSince: at(3),
		}},
	})
	assertLoads(t, NewOutcomes, "outcomes", "outcomes-0.6.0.json", outcomes.Record{
		HasAnswered: true, FailingSince: at(1), UnansweredSince: at(2), LastingShare: 0.25, ConfirmedAt: at(3),
	})
	assertLoads(t, NewCutOffClients, "cut-off", "cut-off-0.6.0.json", &ledger.Vanished{
		Node: "calls", Addr: ip, Kind: ledger.KindEnvoy,
		Host: "web-1", Process: "5f3a", Heard: at(1), Since: at(2), Services: []string{"shop"}, Routes: true, AfterCrash: true,
	})
}

// assertLoads puts a file from testdata into a bucket, and compares the record that a Map loads from there.
func assertLoads[V comparable](t *testing.T, open func(database.Transactor, func(string), *slog.Logger) *Map[V],
	bucketName, file string, want V) {
	t.Helper()
	stored, err := os.ReadFile("testdata/" + file)
	if err != nil {
		t.Fatal(err)
	}
	const key = "shop.example.org"
	db := databasetest.New(t)
	if err := db.Update(func(tx *bbolt.Tx) error {
		bucket, err := tx.CreateBucket([]byte(bucketName))
		if err != nil {
			return err
		}
		return bucket.Put([]byte(key), stored)
	}); err != nil {
		t.Fatal(err)
	}

	got, err := open(db, func(string) {}, slog.New(slog.NewTextHandler(t.Output(), nil))).Load()
	if err != nil || !reflect.DeepEqual(got[key], want) {
		t.Errorf("%s is loaded as %+v, %v; want %+v", file, got[key], err, want)
	}
}
