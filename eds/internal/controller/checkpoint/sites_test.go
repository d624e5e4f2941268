package checkpoint

import (
	"log/slog"
	"net/netip"
	"os"
	"reflect"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/sitecheck"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

// The file has the bytes that 0.5.0 wrote for a record in which every field is set. Never write it again.
func TestSiteRecordOfAnEarlierReleaseOpensComplete(t *testing.T) {
	const host = "shop.example.org"
	at := func(minute int) time.Time { return time.Date(2026, 1, 2, 3, minute, 5, 6_000_000, time.UTC) }
	want := &sitecheck.Record{
		Route:        sitecheck.Route{Services: []string{"cart", "shop"}, Prefix: "/", IsByOperator: true},
		AddedAt:      at(1),
		ServingSince: at(2),
		Loss:         sitecheck.Loss{Kind: "endpoints", Since: at(3), IsShutdown: true, IsUnderWildcard: true},
		NoEnvoySince: at(4),
		IsWatched:    true,
		Addresses: []sitecheck.Address{{
			IP: netip.MustParseAddr("192.0.2.1"), AddedAt: at(5), Passes: 2, Failures: 0b111, Reason: "refused", DownSince: at(6),
		}},
		Unlisted: []sitecheck.Address{{
			IP: netip.MustParseAddr("2001:db8::1"), AddedAt: at(7), RetryAt: at(8), UnlistedSince: at(9),
		}},
		IsNotInDNS:   true,
		FailedRounds: 3,
		FailingSince: at(10),
	}
	stored, err := os.ReadFile("testdata/site-0.5.0.json")
	if err != nil {
		t.Fatal(err)
	}
	db := databasetest.New(t)
	if err := db.Update(func(tx *bbolt.Tx) error {
		bucket, err := tx.CreateBucket([]byte("site checks"))
		if err != nil {
			return err
		}
		return bucket.Put([]byte(host), stored)
	}); err != nil {
		t.Fatal(err)
	}

	got, err := NewSites(db, func(string) {}, slog.New(slog.NewTextHandler(t.Output(), nil))).Load()
	if err != nil || !reflect.DeepEqual(got[host], want) {
		t.Errorf("loaded %+v, %v; want %+v", got[host], err, want)
	}
}
