package registration

import (
	"log/slog"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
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
