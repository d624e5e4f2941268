package peers

import (
	"context"
	"net/netip"
	"reflect"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestOtherServersSayWhatTheirClientsReport(t *testing.T) {
	p := newPair()
	machine := netip.MustParseAddr("10.0.0.7")
	p.heard = func(about loadstats.About) loadstats.Heard {
		said := make(map[string][]loadstats.Testimony)
		for _, addr := range about["web"] {
			said["web"] = append(said["web"], loadstats.Testimony{Endpoint: addr, Against: []loadstats.Witness{{Zone: "a", Machine: machine}}})
		}
		return loadstats.Heard{Said: said, Machines: []netip.Addr{machine}}
	}
	about := loadstats.About{"web": {netip.MustParseAddrPort("10.0.0.9:80")}}
	if heard, all := p.here.QueryObservations(t.Context(), about); !all || len(heard) != 1 || !reflect.DeepEqual(heard[0], p.heard(about)) {
		t.Errorf("all: %v, heard %+v", all, heard)
	}
	p.silent.Store(true)
	if heard, all := p.here.QueryObservations(t.Context(), about); all || len(heard) != 0 {
		t.Errorf("from a silent server %+v, all: %v", heard, all)
	}
	p.member.Liveness = fleet.Left
	if _, all := p.here.QueryObservations(t.Context(), about); !all {
		t.Error("a server that has left is missed")
	}
}

func TestWhatOtherServersSayIsBounded(t *testing.T) {
	p := newPair()
	p.heard = func(loadstats.About) loadstats.Heard { return loadstats.Heard{} }
	many := loadstats.Heard{Said: map[string][]loadstats.Testimony{"web": make([]loadstats.Testimony, 10_000)}, Machines: []netip.Addr{}}
	for i := range many.Said["web"] {
		many.Said["web"][i].Endpoint = netip.MustParseAddrPort("10.0.0.9:80")
	}
	many.Said["web"][0] = loadstats.Testimony{Endpoint: netip.MustParseAddrPort("10.0.0.1:80"), For: make([]loadstats.Witness, 10_000)}
	p.here.Ask = func(context.Context, *fleet.Member, []byte) ([]byte, error) { return encode(many), nil }
	heard, _ := p.here.QueryObservations(t.Context(), nil)
	if said := heard[0].Said["web"]; len(said) > 1000 || len(said[0].For) > 100 {
		t.Errorf("%d endpoints, the first with %d witnesses", len(said), len(said[0].For))
	}
}
