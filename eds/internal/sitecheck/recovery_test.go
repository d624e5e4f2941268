package sitecheck_test

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestAddressIsRecoveringFromItsFirstPassUntilItIsUp(t *testing.T) {
	inWorld(t, func(w *world) {
		steps{waitAMinute, breakSecond}.apply(w)
		if got := w.expectAfter(2*time.Minute, client.SiteDegraded).RecoveringAddresses; len(got) > 0 {
			w.Errorf("%v is recovering while its checks fail", got)
		}

		repair(w)
		for clear(w.calls); w.calls[second] == 0; {
			w.wait(time.Second)
		}
		if got := w.expectAfter(time.Second, client.SiteDegraded).RecoveringAddresses; len(got) != 1 || got[0].String() != second {
			w.Errorf("the recovering addresses are %v, want only %s", got, second)
		}

		if got := w.expectAfter(time.Minute, client.SiteUp).RecoveringAddresses; len(got) > 0 {
			w.Errorf("%v is still recovering", got)
		}
	})
}
