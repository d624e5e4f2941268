package agent

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

func TestEachOfManyEndpointsIsCheckedLessOften(t *testing.T) {
	for endpoints, want := range map[int]time.Duration{1: time.Second, 50: time.Second, 100: 2 * time.Second, 1000: 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			checked := newTable(Options{})
			for i := range endpoints {
				checked.endpoints[netip.AddrPortFrom(netip.IPv4Unspecified(), uint16(i))] = &localEndpoint{}
			}
			if got := checked.nextCheckDelay(); got != want {
				t.Errorf("each of %d endpoints is checked after %s, want %s", endpoints, got, want)
			}
			time.Sleep(checkAlignment / 3)
			if got := checked.nextCheckDelay(); got != want-checkAlignment/3 {
				t.Errorf("another one is checked after %s, not together with the first", got)
			}
		})
	}
}
