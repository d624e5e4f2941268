package agentserver

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/barrier"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

func noRequests(string, time.Time) map[netip.AddrPort]loadstats.Completed { return nil }

func TestAgentGetsRequestCountersOnlyForARegisteredEndpoint(t *testing.T) {
	ep := &registry.Endpoint{State: registry.StateHealthy, Served: true}
	ep.Addr = address
	s := New(Options{
		ServerID:          uuid.UUID{1},
		FailsMostRequests: func(string, probe.Key) bool { return false },
		Completed: func(service string, _ time.Time) map[netip.AddrPort]loadstats.Completed {
			if service != "shop" {
				t.Errorf("the servers were made to exchange the counts of %s", service)
			}
			return map[netip.AddrPort]loadstats.Completed{
				address:                               {Total: loadstats.Requests{Done: 7, Failed: 4}},
				netip.AddrPortFrom(address.Addr(), 1): {Total: loadstats.Requests{Done: 10, Failed: 1}},
				netip.AddrPortFrom(address.Addr(), 2): {Total: loadstats.Requests{Done: 20, Failed: 2}},
			}
		},
	})
	s.current.Store(&registry.Snapshot{Services: []*registry.Service{{Name: "shop", Endpoints: []*registry.Endpoint{ep}}}})
	want := agentproto.RequestCounters{
		Source:   s.ServerID.String(),
		Endpoint: agentproto.Requests{Done: 7, Failed: 4},
		Others:   agentproto.Requests{Done: 30, Failed: 3},
	}
	if got := s.decisionAbout("shop", address).Counters; got == nil || *got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := s.decisionAbout("cart", address).Counters; got != nil {
		t.Errorf("for another service, got %+v", got)
	}
}

func TestAgentLearnsThatRequestsToItsEndpointFail(t *testing.T) {
	all, most := "all requests to "+address.String()+" fail", "most requests to "+address.String()+" fail"
	for name, tt := range map[string]struct {
		state             string
		served, failsMost bool
		want              string
	}{
		"healthy":    {registry.StateHealthy, true, false, ""},
		"unhealthy":  {registry.StateUnhealthy, false, false, ""},
		"fails most": {registry.StateHealthy, true, true, most},
		"lying":      {registry.StateLying, true, true, all},
		"ejected":    {registry.StateLying, false, false, all},
	} {
		ep := &registry.Endpoint{State: tt.state, Served: tt.served}
		ep.Addr = address
		s := New(Options{Completed: noRequests, FailsMostRequests: func(service string, key probe.Key) bool {
			return tt.failsMost && service == "shop" && key == ep.Key()
		}})
		s.current.Store(&registry.Snapshot{Services: []*registry.Service{{Name: "shop", Endpoints: []*registry.Endpoint{ep}}}})
		if got := s.decisionAbout("shop", address); got.Failing != tt.want || got.Served != tt.served {
			t.Errorf("%s: got %+v, want the verdict %q", name, got, tt.want)
		}
	}
}

func TestPenaltyForAStreakDoesNotFailARollout(t *testing.T) {
	ep := &registry.Endpoint{State: registry.StateHealthy, Served: true, Penalized: true}
	ep.Addr = address
	s := New(Options{Completed: noRequests, FailsMostRequests: func(string, probe.Key) bool { return false }})
	s.current.Store(&registry.Snapshot{Services: []*registry.Service{{Name: "shop", Endpoints: []*registry.Endpoint{ep}}}})
	if got := s.decisionAbout("shop", address); got.Failing != "" || !got.Served {
		t.Errorf("got %+v, want an endpoint in service without a verdict", got)
	}
}

func TestRolloutIsIncompleteWhileOnlyMissingClientsCouldUseTheEndpoint(t *testing.T) {
	const cutOff, silent = "Envoy edge is cut off", "no answer"
	for name, tt := range map[string]struct {
		connected          int
		isCutOff, isSilent bool
		wantBehind         string
	}{
		"there is no Envoy":                {},
		"the only Envoy is cut off":        {isCutOff: true, wantBehind: cutOff},
		"one of two Envoys is cut off":     {connected: 1, isCutOff: true},
		"the other server does not answer": {isSilent: true, wantBehind: silent},
	} {
		s := New(Options{
			Barrier: barrier.Barrier{
				Roster: func() roster.List {
					return roster.List{{Member: &fleet.Member{ID: uuid.UUID{2}}, State: roster.Active}}
				},
				Missing: func(string) (gaps barrier.Gaps) {
					if tt.isCutOff {
						gaps.Blocking = []barrier.Gap{{Text: cutOff}}
					}
					return gaps
				},
			},
			LocalAcks: func(string) ledger.ServiceAcks { return ledger.ServiceAcks{} },
			AckAt: func(context.Context, *fleet.Member, string, netip.AddrPort) (ledger.AckStatus, error) {
				if tt.isSilent {
					return ledger.AckStatus{}, errors.New(silent)
				}
				return ledger.AckStatus{InService: true, NumAcked: tt.connected, Total: tt.connected}, nil
			},
		})
		var got agentproto.Rollout
		addProgress(&got, s.checkAcks(t.Context(), "shop", address))
		agentWaits := got.Acked < got.Clients
		if agentWaits != (tt.wantBehind != "") || !strings.HasSuffix(strings.Join(got.Behind, ""), tt.wantBehind) {
			t.Errorf("%s: got %+v, want to wait for %q", name, got, tt.wantBehind)
		}
	}
}
