package probe

import (
	"context"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestFirstProbeIsDelayedByAtMostOneInterval(t *testing.T) {
	for delay, want := range map[time.Duration]time.Duration{
		-time.Hour: 0, DefaultInterval / 2: DefaultInterval / 2, time.Hour: DefaultInterval,
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			p := New(Options{Dial: func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }})
			key := Key{Addr: netip.MustParseAddrPort("192.0.2.1:80")}
			p.Watch([]*Target{{Key: key, Kind: fleet.ProbeTCP, ThirdParty: true, NotBefore: began.Add(delay)}})
			go p.Run(t.Context())
			for !p.Evidence(key).Probed {
				<-p.Changed()
			}
			if got := time.Since(began); got != want {
				t.Errorf("with a delay of %s, the first probe came after %s, want %s", delay, got, want)
			}
		})
	}
}
