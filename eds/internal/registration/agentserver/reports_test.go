package agentserver

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

func TestStopThatIsReportedAfterTheExitIsNoCrash(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, disconnect := r.agent()
		defer disconnect()
		r.hear(a, r.entry(agentproto.Running, "a"))
		r.hears(agentproto.Reply{Instance: "a", Served: true})
		r.hear(a, r.entry(agentproto.Exited, "a"))
		r.hear(a, agentproto.Entry{Addr: address, State: agentproto.Stopped, Instance: "another", Service: "shop"})
		if m := r.registration(); m.Liveness != fleet.Dead {
			t.Errorf("after the stop of another instance it is %+v", m)
		}
		r.hear(a, agentproto.Entry{Addr: address, State: agentproto.Stopped, Instance: "a", Service: "shop"})
		if m := r.registration(); m.Liveness != fleet.Left {
			t.Errorf("after its own stop it is %+v", m)
		}
	})
}

func TestReportOmitsContainersThatAreRegisteredAndEndsWithTheConnection(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, disconnect := r.agent()
		r.hear(a, r.entry(agentproto.Running, "a"))
		r.hears(agentproto.Reply{Instance: "a", Served: true})
		r.hear(a, agentproto.Entry{State: agentproto.Report, Machine: &agentproto.MachineReport{
			Name: "web-1",
			Unserved: []agentproto.UnservedContainer{
				{Container: "registered", Service: "shop", Addr: address}, {Container: "refused", Reason: "no\nport"},
			},
		}})
		want := []agentproto.UnservedContainer{{Container: "refused", Reason: "no port"}}
		if got := r.Reports(); len(got) != 1 || got[0].IP != machine || !reflect.DeepEqual(got[0].Unserved, want) {
			t.Errorf("the reports are %+v", got)
		}
		disconnect()
		if got := r.Reports(); len(got) > 0 {
			t.Errorf("without an agent the reports are %+v", got)
		}
	})
}

func TestReportListsAContainerWhileItsApplicationHasRegisteredItself(t *testing.T) {
	for service, wantUnserved := range map[string]int{"shop": 0, "other": 1} {
		withFixture(t, func(r *fixture) {
			running := r.entry(agentproto.Running, "a")
			own, _ := fleet.Decode(running.Meta)
			own.Service = service
			id, _, err := r.store.Put(regstore.Request{Member: own, By: fleet.Registered{By: machine.String()}})
			if err != nil {
				t.Fatal(err)
			}
			a, disconnect := r.agent()
			defer disconnect()
			want := func(when string, selfRegistered, unserved int) observed.AgentReport {
				t.Helper()
				got := r.Reports()[0]
				if len(got.SelfRegistered) != selfRegistered || len(got.Unserved) != unserved {
					t.Fatalf("as %s, %s: the report is %+v", service, when, got)
				}
				return got
			}
			r.hear(a, agentproto.Entry{State: agentproto.Report, Machine: &agentproto.MachineReport{
				Unserved: []agentproto.UnservedContainer{{Container: "shop-1", Service: "shop", Addr: address}},
			}})
			r.hear(a, r.entry(agentproto.Starting, "a"))
			want("before the agent's check has passed", 0, 1)

			r.hear(a, running)
			synctest.Wait()
			got := want("once the container runs", 1, wantUnserved).SelfRegistered[0]
			if got.Labels.Service != "shop" || got.Application.ID != id {
				t.Errorf("the labels are %+v, and the application is %+v", got.Labels, got.Application)
			}

			r.store.Observe(probe.Key{ID: id, Addr: address}, regstore.AnyRevision, regstore.Evicted)
			want("after the application's registration has ended", 0, 1)
			time.Sleep(maxBackoff)
			want("after the agent has registered the container", 0, 0)
		})
	}
}

func TestContainerThatItsAgentHasRegisteredIsNotReportedAsSelfRegistered(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, disconnect := r.agent()
		defer disconnect()
		r.hear(a, r.entry(agentproto.Running, "a"))
		// Another container with invalid labels has the same address, and still needs its note.
		r.hear(a, agentproto.Entry{State: agentproto.Report, Machine: &agentproto.MachineReport{
			Unserved: []agentproto.UnservedContainer{{Container: "shop-2", Service: "shop", Addr: address, Refused: true}},
		}})
		synctest.Wait()
		if got := r.Reports()[0]; len(got.SelfRegistered) > 0 || len(got.Unserved) != 1 {
			t.Errorf("the report is %+v", got)
		}
	})
}

func TestReportOmitsASelfRegisteredContainerThatIsBeingStopped(t *testing.T) {
	withFixture(t, func(r *fixture) {
		running := r.entry(agentproto.Running, "a")
		own, _ := fleet.Decode(running.Meta)
		if _, _, err := r.store.Put(regstore.Request{Member: own, By: fleet.Registered{By: machine.String()}}); err != nil {
			t.Fatal(err)
		}
		a, disconnect := r.agent()
		defer disconnect()
		r.hear(a, agentproto.Entry{State: agentproto.Report, Machine: new(agentproto.MachineReport)})
		r.hear(a, running)
		r.hear(a, r.entry(agentproto.Draining, "a"))
		if got := r.Reports()[0].SelfRegistered; len(got) > 0 {
			t.Errorf("the report lists %+v", got)
		}
	})
}

func TestCrashLoopsAreLimitedAndSafeToDisplay(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, disconnect := r.agent()
		defer disconnect()
		sent := slices.Repeat([]agentproto.CrashLoop{{Container: "a\nb", Service: "c\nd"}}, 100)
		r.hear(a, agentproto.Entry{State: agentproto.Report, Machine: &agentproto.MachineReport{CrashLoops: sent}})
		want := slices.Repeat([]agentproto.CrashLoop{{Container: "a b", Service: "c d"}}, agentproto.MaxCrashLoops)
		if got := r.Reports()[0].CrashLoops; !slices.Equal(got, want) {
			t.Errorf("the crash loops are %+v", got)
		}
	})
}

func TestLabelMistakesAndImageChecksAreLimitedAndSafeToDisplay(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, disconnect := r.agent()
		defer disconnect()
		report := func(text string, mistakes, checks int) agentproto.MachineReport {
			return agentproto.MachineReport{
				LabelMistakes: slices.Repeat([]agentproto.LabelMistake{{Container: text, Service: text, Reason: text}}, mistakes),
				ImageChecks:   slices.Repeat([]agentproto.ImageCheck{{Container: text, Service: text}}, checks),
			}
		}
		r.hear(a, agentproto.Entry{State: agentproto.Report, Machine: new(report("a\nb", 100, 100))})
		want := report("a b", agentproto.MaxLabelMistakes, agentproto.MaxImageChecks)
		if got := r.Reports()[0].MachineReport; !reflect.DeepEqual(got, want) {
			t.Errorf("the report is %+v", got)
		}
	})
}

func TestStrandedContainersAreLimitedAndSafeToDisplay(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, disconnect := r.agent()
		defer disconnect()
		stranded := func(text string, count int) []agentproto.StrandedContainer {
			return slices.Repeat([]agentproto.StrandedContainer{{Container: text, Service: text, RestartPolicy: text}}, count)
		}
		r.hear(a, agentproto.Entry{State: agentproto.Report, Machine: &agentproto.MachineReport{Stranded: stranded("a\nb", 100)}})
		if got := r.Reports()[0].Stranded; !slices.Equal(got, stranded("a b", agentproto.MaxStranded)) {
			t.Errorf("the stranded containers are %+v", got)
		}
	})
}

func TestAgentLearnsWhichClientsLackItsOwnEndpoint(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.Barrier.Roster = func() roster.List { return roster.List{{Member: new(fleet.Member), State: roster.Active}} }
		r.LocalAcks = func(string) ledger.ServiceAcks { return ledger.ServiceAcks{} }
		r.AckAt = func(context.Context, *fleet.Member, string, netip.AddrPort) (ledger.AckStatus, error) {
			return ledger.AckStatus{InService: true, NumAcked: 1, Total: 2, Behind: []string{"edge-2"}}, nil
		}
		ask := func(from netip.Addr) (rollout agentproto.Rollout) {
			req := httptest.NewRequest(http.MethodGet, agentproto.RolloutPath+"?service=shop&addr="+address.String(), nil)
			req.RemoteAddr = netip.AddrPortFrom(from, 1).String()
			response := httptest.NewRecorder()
			r.ServeHTTP(response, req)
			if err := json.Unmarshal(response.Body.Bytes(), &rollout); err != nil {
				t.Fatal(err)
			}
			return rollout
		}
		if got := ask(machine); got.Served {
			t.Errorf("before it is registered: %+v", got)
		}
		a, disconnect := r.agent()
		defer disconnect()
		r.hear(a, r.entry(agentproto.Running, "a"))
		r.hears(agentproto.Reply{Instance: "a", Served: true})
		synctest.Wait()
		want := agentproto.Rollout{
			Served: true, Acked: 1, Clients: 2, Behind: []string{"edge-2"},
			Counters: &agentproto.RequestCounters{Source: r.ServerID.String()},
		}
		if got := ask(machine); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
		if got := ask(machine.Next()); got.Served || got.Clients > 0 || got.Counters != nil {
			t.Errorf("the agent of another machine learns %+v", got)
		}
	})
}
