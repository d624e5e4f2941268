package lifecycle

import (
	"net/netip"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// program is one that is registered.
type program struct {
	Store
	member   fleet.Member
	revision uint64
}

func (p *program) RevisionAt(netip.AddrPort) uint64 { return p.revision }

// snapshot has p in service, or not.
func (p *program) snapshot(served bool) *registry.Snapshot {
	m := p.member
	return &registry.Snapshot{RegistrationRevision: p.revision, Members: []*fleet.Member{&m}, Services: []*registry.Service{{
		Name: m.Service, Endpoints: []*registry.Endpoint{{Endpoint: m.Endpoint, ID: m.ID, Source: registry.Gossip, State: registry.StateHealthy, Served: served}},
	}}}
}

func TestProgramHearsWhatWasDecidedSinceItsLastRequest(t *testing.T) {
	p := &program{member: fleet.Member{ID: uuid.UUID{1}, Service: "shop", Since: time.Unix(1000, 0), Endpoint: fleet.Endpoint{Addr: netip.MustParseAddrPort("10.0.0.7:9000")}}}
	f := New(Options{Store: p, ServiceAcks: func(string) ledger.ServiceAcks { return ledger.ServiceAcks{} }})
	before := p.snapshot(false)
	f.applySnapshot(before)
	p.revision++ // its next request

	w := f.Watch("shop", probe.KeyOf(&p.member))
	defer w.Close()
	hear := func(want EndpointStatus, news bool) {
		t.Helper()
		select {
		case got := <-w.Value:
			if !news || got != want {
				t.Errorf("it hears %+v, want %+v, %t", got, want, news)
			}
		default:
			if news {
				t.Errorf("it hears nothing, want %+v", want)
			}
		}
	}
	hear(EndpointStatus{}, false)
	f.applySnapshot(p.snapshot(true))
	f.notifyAll()
	hear(EndpointStatus{Decided: true, Served: true}, true)
	p.member.ID = uuid.UUID{2} // another program has its address
	f.applySnapshot(p.snapshot(true))
	f.notifyAll()
	hear(EndpointStatus{Decided: true, Cause: "its address is registered for another program"}, true)
}
