package agent

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestDrainBlamesTheServerOnlyIfItIsMissingOrLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		tab := newTestTable(t, ctx, io.Discard)
		d := tab.startDrain(box)
		expect := func(when, want string) {
			t.Helper()
			list, _ := tab.drainingEndpoints(d)
			if got := d.blockers(list); len(got) != 1 || !strings.HasSuffix(got[0], want) {
				t.Errorf("%s, the drain waits for %q, want %q", when, got, want)
			}
		}
		expect("without a server", "no EDS server has answered yet")
		tab.server.Store(&serverConn{})
		time.Sleep(2 * time.Second)
		expect("before the server's first report", "clients may still have requests in flight")
		time.Sleep(firstDrainReportTimeout)
		expect("when the report is late", "no EDS server has answered yet")
	})
}
