package lifecycle

import (
	"errors"
	"net/netip"
	"testing"
	"time"
)

var errCheck = errors.New("it answers 503")

func TestAProgramThatFailsItsFirstCheckIsKnownForAsLongAsItAsks(t *testing.T) {
	withFixture(t, func(r *fixture) {
		addr, began := netip.MustParseAddrPort("10.0.0.8:9000"), time.Now()
		for range 3 {
			r.RecordFirstCheck("shop", addr, errCheck)
			time.Sleep(unreadyRetention)
		}
		if got := r.Unready(); len(got) != 1 || got[0].Addr != addr || !got[0].Since.Equal(began) || got[0].Failure != errCheck.Error() {
			r.t.Errorf("while it asks: %+v", got)
		}
		time.Sleep(time.Second)
		if got := r.Unready(); len(got) != 0 {
			r.t.Errorf("after it has given up: %+v", got)
		}
		r.RecordFirstCheck("shop", addr, errCheck)
		r.RecordFirstCheck("shop", addr, nil)
		r.RecordFirstCheck("shop", r.key.Addr, errCheck) // and another server has registered it
		if got := r.Unready(); len(got) != 0 {
			r.t.Errorf("after they are registered: %+v", got)
		}
	})
}

func TestProgramsThatFailTheirFirstCheckTakeBoundedMemory(t *testing.T) {
	withFixture(t, func(r *fixture) {
		for port := range uint16(2 * maxUnready) {
			r.RecordFirstCheck("shop", netip.AddrPortFrom(r.key.Addr.Addr(), port), errCheck)
		}
		if n := len(r.Unready()); n != maxUnready {
			r.t.Errorf("%d are known, want %d", n, maxUnready)
		}
	})
}
