package membersync

import (
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestStopIsNotConfirmedWhileAProtectedSiblingIsServed(t *testing.T) {
	o := newReceiptFixture(t)
	stopper, sibling := drained(backend(1)), backend(1)
	stopper.Probe.OnBehalf, stopper.StoppingAfter = true, time.Second
	sibling.Probe.OnBehalf, sibling.Service, sibling.Signature = true, "api", "signed"
	decisions := registry.New(registry.Options{})
	update := func(members ...*fleet.Member) {
		fleet.SortMembers(members)
		snap, _ := decisions.Decide(registry.Input{Now: time.Now(), Settled: true, Members: members})
		o.server.Update(snap)
		o.receipts.Update(snap)
	}
	update(&stopper, &sibling)
	if r := o.want(stopper, fleet.ReceiptPending, 0); !strings.Contains(r.Behind, "in service api") {
		t.Errorf("the drain waits for %q", r.Behind)
	}
	update(&stopper)
	o.wantAfterPending(stopper, fleet.ReceiptGone, 0)
}
