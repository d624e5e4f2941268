package peers

import (
	"context"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestOtherServersSayWhatTheirClientsReport(t *testing.T) {
	p := newPair()
	machine := netip.MustParseAddr("10.0.0.7")
	p.heard = func(about loadstats.Query, _ time.Time) loadstats.ServerEvidence {
		said := make(map[string][]loadstats.Evidence)
		for _, addr := range about.Suspects["web"] {
			said["web"] = append(said["web"], loadstats.Evidence{Endpoint: addr, Failing: []loadstats.Observer{{Zone: "a", Machine: machine}}})
		}
		return loadstats.ServerEvidence{ByService: said, Machines: []netip.Addr{machine}}
	}
	about := loadstats.Query{Suspects: loadstats.EndpointSet{"web": {netip.MustParseAddrPort("10.0.0.9:80")}}}
	if heard, all := p.here.QueryObservations(t.Context(), about); !all || len(heard) != 1 || !reflect.DeepEqual(heard[0], p.heard(about, time.Now())) {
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

func TestQueryHasTheFieldWatchedEvenIfItIsEmpty(t *testing.T) {
	for _, watched := range [][]string{nil, {}, {"web"}} {
		p := newPair()
		var got []string
		p.heard = func(query loadstats.Query, _ time.Time) loadstats.ServerEvidence {
			got = query.Watched
			return loadstats.ServerEvidence{}
		}
		p.here.QueryObservations(t.Context(), loadstats.Query{Watched: watched})
		if !reflect.DeepEqual(got, watched) {
			t.Errorf("%#v has arrived as %#v", watched, got)
		}
	}
}

func TestWhatOtherServersSayIsBounded(t *testing.T) {
	p := newPair()
	p.heard = func(loadstats.Query, time.Time) loadstats.ServerEvidence { return loadstats.ServerEvidence{} }
	many := loadstats.ServerEvidence{ByService: map[string][]loadstats.Evidence{"web": make([]loadstats.Evidence, 10_000)}, Machines: []netip.Addr{}}
	for i := range many.ByService["web"] {
		many.ByService["web"][i].Endpoint = netip.MustParseAddrPort("10.0.0.9:80")
	}
	many.ByService["web"][0] = loadstats.Evidence{Endpoint: netip.MustParseAddrPort("10.0.0.1:80"), Succeeding: make([]loadstats.Observer, 10_000)}
	p.here.Ask = func(context.Context, *fleet.Member, []byte) ([]byte, error) { return encode(many), nil }
	heard, _ := p.here.QueryObservations(t.Context(), loadstats.Query{})
	if said := heard[0].ByService["web"]; len(said) > 1000 || len(said[0].Succeeding) > 100 {
		t.Errorf("%d endpoints, the first with %d witnesses", len(said), len(said[0].Succeeding))
	}
}

func TestOnlyAReadyServerThatIsNotTooOldMayGetRedirectedReports(t *testing.T) {
	for state, want := range map[string]int{
		`"settled":true,"counts":true`:  1,
		`"settled":false,"counts":true`: 0,
		`"settled":true`:                0,
	} {
		p := newPair()
		p.here.Ask = func(context.Context, *fleet.Member, []byte) ([]byte, error) {
			return []byte(`{"digest":"d","now_ms":1,` + state + `}`), nil
		}
		for m, other := range p.here.duePeers(time.Now()) {
			p.here.poll(t.Context(), m, other)
		}
		if got := p.here.CountReportPeers(); got != want {
			t.Errorf("with %s, %d servers are ready, want %d", state, got, want)
		}
	}
}
