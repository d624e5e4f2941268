package gossip

import (
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
)

func TestCrashesReachTheServerAndSurviveAnnouncements(t *testing.T) {
	t.Parallel()
	server, m := open(t, Options{Member: edsMember()}), upstreamMember()
	member := open(t, Options{Member: m, Seeds: seedOf(server)})
	awaitMember(t, member, server.Self().ID, hasLiveness(fleet.Alive))
	awaitMember(t, server, m.ID, hasLiveness(fleet.Alive))
	crashes := &fleet.Crashes{ExitCode: 7, Restarts: 3, Since: time.Now()}
	if err := member.ReportCrashes(crashes); err != nil {
		t.Fatal(err)
	}
	awaitMember(t, server, m.ID, func(m fleet.Member) bool { return m.Crashes.Equal(crashes) })
	m.Endpoint.Health = fleet.Unhealthy
	if _, err := member.Announce(m); err != nil {
		t.Fatal(err)
	}
	awaitMember(t, server, m.ID, func(m fleet.Member) bool {
		return m.Endpoint.Health == fleet.Unhealthy && m.Crashes.Equal(crashes)
	})
	if err := member.ReportCrashes(nil); err != nil {
		t.Fatal(err)
	}
	awaitMember(t, server, m.ID, func(m fleet.Member) bool { return m.Crashes == nil })
}

func TestCrashReportExpiresUnlessItIsFinal(t *testing.T) {
	for _, final := range []bool{false, true} {
		ms, n := newTestMembers(t), node(t, 7, fleet.Healthy)
		id, began := uuid.MustParse(n.Name), time.Now()
		ms.NotifyJoin(n)
		ms.setCrashes(id, &fleet.Crashes{ExitCode: 7, Final: final}, began)
		ms.setCrashes(id, &fleet.Crashes{ExitCode: 7}, began) // An earlier report may arrive late.
		ms.NotifyUpdate(n)
		ms.sweep(began.Add(crashReportTTL - time.Second))
		if m, _ := ms.find(id); m.Crashes == nil {
			t.Errorf("final=%t: the report has expired early", final)
		}
		ms.sweep(began.Add(crashReportTTL))
		if m, _ := ms.find(id); (m.Crashes != nil) != final {
			t.Errorf("final=%t: the report is %+v", final, m.Crashes)
		}
	}
}

func TestReportOfAStopBeforeTheDrainDoesNotExpire(t *testing.T) {
	ms, n := newTestMembers(t), node(t, 7, fleet.Healthy)
	id, began := uuid.MustParse(n.Name), time.Now()
	ms.NotifyJoin(n)
	ms.setCrashes(id, &fleet.Crashes{BeforeDrain: true}, began)
	ms.sweep(began.Add(crashReportTTL))
	if m, _ := ms.find(id); !m.Crashes.IsBeforeDrain() {
		t.Errorf("the report is %+v", m.Crashes)
	}
}

func TestReportOfCrashesSurvivesTheRollbackOfADirectUpdate(t *testing.T) {
	ms, n := newTestMembers(t), node(t, 7, fleet.Healthy)
	id := uuid.MustParse(n.Name)
	ms.NotifyJoin(n)
	gossiped, _ := ms.find(id)
	update := *gossiped
	update.Revision++
	ms.applyDirectUpdate(update)
	later := time.Now().Add(directUpdateTTL)
	ms.setCrashes(id, &fleet.Crashes{ExitCode: 7}, later)
	ms.sweep(later)
	if m, _ := ms.find(id); m.Revision != gossiped.Revision || m.Crashes == nil {
		t.Errorf("the member has revision %d and the report %+v, want %d and a report", m.Revision, m.Crashes, gossiped.Revision)
	}
}

func TestInvalidReportsOfCrashesAreRejected(t *testing.T) {
	p, n := &Pool{members: newTestMembers(t)}, node(t, 7, fleet.Healthy)
	p.members.NotifyJoin(n)
	id := uuid.MustParse(n.Name)
	for body, sender := range map[string]uuid.UUID{
		`{"ExitCode":1}`: uuid.New(), `{"Restarts":-1}`: id, `{"Since":"9999-12-31T23:00:00-05:00"}`: id, `{`: id,
	} {
		err := p.onCrashes(message.Message{Kind: message.Crashes, Member: id, Sender: sender, Body: []byte(body)})
		if m, _ := p.members.find(id); err == nil || m.Crashes != nil {
			t.Errorf("%s was accepted: %v, %+v", body, err, m.Crashes)
		}
	}
}
