package sitecheck_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestRepairedHourlyAddressKeepsItsHostFromGoingDown(t *testing.T) {
	inWorld(t, func(w *world) {
		breakSecond(w)
		w.expectAfter(15*time.Minute, client.SiteUp)
		repair(w)
		w.results[first] = refused
		for range 120 {
			w.wait(time.Second)
			if r := w.report(); r.State == client.SiteDown {
				w.Fatalf("false alarm: %+v", r)
			}
		}
		w.expectAfter(0, client.SiteDegraded)
	})
}

func TestOutageCostsAnHourlyAddressOneExtraCheck(t *testing.T) {
	inWorld(t, func(w *world) {
		breakSecond(w)
		w.expectAfter(15*time.Minute, client.SiteUp)
		clear(w.calls)
		w.results[first] = refused // One failed round is no outage.
		w.wait(15 * time.Second)
		delete(w.results, first)
		waitAMinute(w)

		breakBoth(w)
		w.expectAfter(50*time.Second, client.SiteDown)
		w.restart()
		w.expectAfter(45*time.Minute, client.SiteDown)
		if n := w.calls[second]; n != 1 {
			w.Errorf("the address was tried %d times, want 1", n)
		}
	})
}

func TestTrialBeginsWithTheFirstCertificate(t *testing.T) {
	// The Watcher may learn of a host before the manager of the certificates does.
	for _, headStart := range []time.Duration{0, 2 * time.Second} {
		inWorld(t, func(w *world) {
			breakBoth(w)
			w.wait(headStart)
			awaitCertificate(w)
			w.wait(20 * time.Minute)
			w.awaitsCertificate = false
			w.wait(5 * time.Second) // The Envoys have yet to fetch the certificate.
			repair(w)
			w.expectAfter(30*time.Second, client.SiteUp)
		})
	}
}

func TestWatchedHostReportsAnAddressThatFailedItsTrial(t *testing.T) {
	inWorld(t, func(w *world) {
		breakSecond(w)
		if got := w.expectAfter(9*time.Minute, client.SiteUp).UnwatchedAddresses; len(got) > 0 {
			w.Errorf("during the trial, the unwatched addresses are %v", got)
		}
		got := w.expectAfter(2*time.Minute, client.SiteUp).UnwatchedAddresses
		if len(got) != 1 || got[netip.MustParseAddr(second)].IsZero() {
			w.Errorf("after the trial, the unwatched addresses are %v", got)
		}
		repair(w)
		if got := w.expectAfter(time.Hour, client.SiteUp).UnwatchedAddresses; len(got) > 0 {
			w.Errorf("after the repair, the unwatched addresses are %v", got)
		}
	})
}
