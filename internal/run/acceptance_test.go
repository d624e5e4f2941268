package run

import (
	"net/netip"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
	"github.com/rollcall-fleet/rollcall/upstream"
)

func TestEndpointIsAcceptedOnlyIfNoServerRejectsIt(t *testing.T) {
	linkedTo := func(n int) upstream.Status {
		return upstream.Status{EDSServers: 2, Unlinked: make([]netip.AddrPort, 2-n)}
	}
	rejectedByOne := linkedTo(1)
	rejectedByOne.Refused = "its address is not allowed"
	for name, tt := range map[string]struct {
		status    upstream.Status
		after     time.Duration
		isOverdue bool
		want      string
	}{
		"no server is known":          {upstream.Status{}, time.Minute, false, systemd.Pending},
		"none has connected":          {linkedTo(0), time.Minute, false, systemd.Pending},
		"none has connected in time":  {linkedTo(0), time.Minute, true, systemd.NotServing},
		"all have connected":          {linkedTo(2), 0, false, systemd.Serving},
		"the second may still reject": {linkedTo(1), time.Second, false, systemd.Pending},
		"the second stays silent":     {linkedTo(1), rejectionGracePeriod, false, systemd.Serving},
		"the second rejects":          {rejectedByOne, time.Second, false, systemd.Rejected},
	} {
		var a acceptance
		start := time.Now()
		a.judge(tt.status, start, false)
		if got := a.judge(tt.status, start.Add(tt.after), tt.isOverdue); got != tt.want {
			t.Errorf("%s: the verdict is %s, want %s", name, got, tt.want)
		}
	}
}
