package reconcile

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

// A store forgets what ended a month ago, and another server may not have known of a member.
func TestWhoHasAContestedRouteStaysRecorded(t *testing.T) {
	db := databasetest.New(t)
	synctest.Test(t, func(t *testing.T) {
		store, err := override.NewStore(db, override.Options{})
		if err != nil {
			t.Fatal(err)
		}
		c := NewClaims(store, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { c.Run(ctx) })
		defer running.Wait()
		defer cancel()
		has := func(want string) {
			t.Helper()
			var got strings.Builder
			for _, o := range store.Claims() {
				got.WriteString(o.Route + "=" + o.To[0].Service)
			}
			if got.String() != want {
				t.Errorf("after %s it has %q, want %q", time.Since(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)), got.String(), want)
			}
		}
		c.Update(&registry.Snapshot{Knowledge: registry.Conditions{Settled: true}.Knowledge(), Routes: &route.Table{Holders: []route.Holder{{Host: "h", Prefix: "/", Service: "web"}}}})
		time.Sleep(claimsStartupDelay - time.Second)
		has("")
		for range 40 {
			time.Sleep(24 * time.Hour)
			if err := store.Expire(); err != nil {
				t.Fatal(err)
			}
			has("h=web")
		}
		if err := store.RecordClaims(map[string]string{"h": "api"}); err != nil {
			t.Fatal(err)
		}
		has("h=api")
		time.Sleep(claimsInterval + time.Second)
		has("h=web")
	})
}

func TestClaimRecordsAreStillRewrittenAtTheLimit(t *testing.T) {
	db := databasetest.New(t)
	synctest.Test(t, func(t *testing.T) {
		store, err := override.NewStore(db, override.Options{})
		if err != nil {
			t.Fatal(err)
		}
		c, table := NewClaims(store, slog.New(slog.DiscardHandler)), new(route.Table)
		for i := range maxClaims + 1 {
			table.Holders = append(table.Holders, route.Holder{Host: fmt.Sprintf("h%04d", i), Prefix: "/", Service: "web"})
		}
		c.recordHolders(table)
		table.Holders[0].Service = "api"
		c.recordHolders(table)
		if holder := store.Claims()[0].To[0].Service; holder != "api" {
			t.Errorf("the recorded holder is still %s", holder)
		}
		time.Sleep(20 * 24 * time.Hour)
		if !store.Claims()[1].NeedsRefresh(time.Now()) {
			t.Fatal("the records are not old enough for this test")
		}
		c.recordHolders(table)
		if n := len(store.Claims()); n != maxClaims {
			t.Errorf("there are %d records, want %d", n, maxClaims)
		}
		for _, o := range store.Claims() {
			if o.NeedsRefresh(time.Now()) {
				t.Fatalf("the record of %s was not refreshed", o.Route)
			}
		}
	})
}
