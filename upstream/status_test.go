package upstream_test

import (
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/upstream"
)

func TestStatusSaysWhatKeepsAnEndpointOutOfService(t *testing.T) {
	alone := register(t, listen(t), upstream.Service{Name: "web"})
	if p := alone.Status().Problem(); !strings.Contains(p, "no seed") {
		t.Errorf("without seeds, the problem is %q", p)
	}
	o := observe(t, gossip.Options{})
	reg := register(t, listen(t), upstream.Service{Name: "web"}, upstream.WithSeeds(o.Self().Gossip.String()), upstream.WithUnhealthy())
	until := func(want string) {
		t.Helper()
		// The sleep paces a bounded poll.
		for end := time.Now().Add(patience); !strings.Contains(reg.Status().Problem(), want) || (want == "" && reg.Status().Problem() != ""); time.Sleep(5 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("%+v has the problem %q, want %q", reg.Status(), reg.Status().Problem(), want)
			}
		}
	}
	until("it announces that it is unhealthy")
	if err := reg.SetHealthy(true); err != nil {
		t.Fatal(err)
	}
	until("")
	if s := reg.Status(); !s.Joined || s.EDSServers != 1 || s.Members != 2 || s.Encrypted || s.Signed || s.Ready {
		t.Errorf("unexpected status: %+v", s)
	}
	m := reg.Member()
	if err := o.SendReceipt(&m, fleet.Receipt{Revision: m.Revision, State: fleet.ReceiptDenied, Behind: "no service key"}); err != nil {
		t.Fatal(err)
	}
	until("an EDS server refuses the endpoint: no service key")
}
