package registration

import (
	"log/slog"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

func TestRejectionIsLoggedOncePerMinuteAndKeptForTenMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		in, machine := NewIncidents(slog.New(slog.NewTextHandler(&log, nil))), netip.MustParseAddr("10.0.0.7")
		for range 90 {
			time.Sleep(time.Second)
			in.RecordRejection("shop", machine, "Port is 0")
		}
		if n := strings.Count(log.String(), `service=shop sender=10.0.0.7 reason="Port is 0"`); n != 2 {
			t.Errorf("logged %d times in 90 s, want 2:\n%s", n, &log)
		}
		in.RecordSuccess("shop", machine.Next())
		time.Sleep(10*time.Minute - time.Second)
		if rejected, _ := in.List(); len(rejected) != 1 {
			t.Errorf("before ten minutes have passed: %+v", rejected)
		}
		time.Sleep(time.Second)
		if rejected, _ := in.List(); len(rejected) != 0 {
			t.Errorf("after ten minutes: %+v", rejected)
		}
	})
}

func TestOneMachineCannotCrowdOutTheRejectionsOfOthers(t *testing.T) {
	in, noisy := NewIncidents(slog.New(slog.DiscardHandler)), netip.MustParseAddr("10.0.0.7")
	for i := range 2 * maxIncidents {
		in.RecordRejection("noise-"+strconv.Itoa(i), noisy, "Port is 0")
	}
	in.RecordRejection("shop", noisy.Next(), "Port is 0")
	if rejected, _ := in.List(); len(rejected) != maxIncidentsPerMachine+1 || rejected[maxIncidentsPerMachine].Service != "shop" {
		t.Errorf("the rejections are %+v", rejected)
	}
}

func TestSuccessAtAnotherServerEndsAnIncidentForGood(t *testing.T) {
	in, addr := NewIncidents(slog.New(slog.DiscardHandler)), netip.MustParseAddrPort("10.0.0.7:80")
	in.RecordRejection("pay", addr.Addr(), "Port is 0")
	in.RecordRejection("shop", addr.Addr(), "Port is 0")
	in.RecordReplacement("pay", "admin", addr)
	pay, shop := registrytest.Service("pay", "10.0.0.7:81"), registrytest.Service("shop", "10.0.0.7:82")
	pay.Endpoints[0].Started, shop.Endpoints[0].Started = time.Now().Add(time.Hour), time.Now().Add(-time.Hour)
	in.ForgetResolved(registrytest.Settled(pay, shop))
	if rejected, replaced := in.List(); len(rejected) != 1 || rejected[0].Service != "shop" || len(replaced) != 0 {
		t.Errorf("the incidents are %+v and %+v, want only the rejection of shop", rejected, replaced)
	}
}
