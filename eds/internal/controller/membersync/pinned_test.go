package membersync

import (
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// pin publishes a pin of the one address that the members share. The member with the best claim comes first.
func (o *receiptFixture) pin(members ...*fleet.Member) {
	manual := &registry.Endpoint{Endpoint: members[0].Endpoint, Source: registry.Manual, Served: true}
	manual.Health = fleet.Healthy
	svc := registry.Service{Name: "myservice", Mode: override.Pin, Endpoints: []*registry.Endpoint{manual}}
	for _, m := range members {
		svc.Endpoints = append(svc.Endpoints,
			&registry.Endpoint{Endpoint: m.Endpoint, ID: m.ID, Source: registry.Gossip, State: string(m.Endpoint.Health)})
	}
	fleet.SortMembers(members)
	snap := &registry.Snapshot{
		Knowledge: registry.Conditions{Settled: true}.Knowledge(),
		Members:   members,
		Services:  []*registry.Service{new(svc)},
	}
	o.server.Update(snap)
	o.receipts.Update(snap)
}

func TestDrainOfAPinnedAddressIsPendingUntilItHasASuccessor(t *testing.T) {
	o := newReceiptFixture(t)
	old, successor := backend(1), backend(1)
	o.pin(&old)
	o.envoy("edge").take(1)

	draining := old
	draining.Revision++
	draining.Endpoint.Health = fleet.Draining
	o.pin(&draining)
	if receipt := o.want(draining, fleet.ReceiptPending, 1); !strings.Contains(receipt.Behind, "the pin") {
		t.Errorf("the drain waits for %q, want the pin", receipt.Behind)
	}
	o.pin(&successor, &draining)
	o.wantAfterPending(draining, fleet.ReceiptGone, 1)
}

func TestRegistrationThatIsNotDrainingGetsNoFinalReceipt(t *testing.T) {
	o := newReceiptFixture(t)
	app := backend(1)
	app.Registered.By = "alice"
	o.update(app)
	edge := o.envoy("edge")
	edge.take(1)
	o.want(app, fleet.ReceiptServing, 1)

	o.pin(&app)
	edge.take(1)
	o.observes("serve", "lose")
	o.silence("the application has not deregistered")
}

func TestDrainOfARegistrationIsPendingWhileAnEarlierRegistrarKeepsItsAddress(t *testing.T) {
	o := newReceiptFixture(t)
	registrar, app := backend(1), drained(backend(1))
	registrar.ID, registrar.Probe.OnBehalf, registrar.Started = uuid.UUID{1}, true, time.Now().Add(-time.Hour)
	app.ID, app.Probe.OnBehalf, app.Started, app.Registered.By = uuid.UUID{2}, true, time.Now(), "alice"
	o.update(registrar)
	edge := o.envoy("edge")
	edge.take(1)
	o.want(registrar, fleet.ReceiptServing, 1)

	o.update(registrar, app)
	if receipt := o.want(app, fleet.ReceiptPending, 1); !strings.Contains(receipt.Behind, "the earlier rollcall run") {
		t.Errorf("the drain waits for %q, want the registrar", receipt.Behind)
	}
	registrar.Liveness = fleet.Dead
	o.update(registrar, app)
	// The drain now waits for the client. Pending receipts from before the update may still arrive.
	removal := edge.next()
	for deadline := time.Now().Add(20 * time.Second); o.want(app, fleet.ReceiptPending, 1).Behind != "edge"; {
		if time.Now().After(deadline) {
			t.Fatal("the drain does not wait for the client")
		}
	}
	// A removal takes two updates, and the second may be sent before the first acknowledgement has led to a receipt.
	edge.accept(removal)
	edge.takeAll()
	o.wantAfterPending(app, fleet.ReceiptGone, 1)
}
