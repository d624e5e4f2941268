package barrier_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/barrier"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// situation is a fleet in which every connected client has the change, and something happened at the time began.
type situation struct {
	state      roster.State // Of the other server.
	isAbsent   bool
	silentFor  time.Duration // How long the other server may have unknown clients.
	strandsFor time.Duration // How long an Envoy of the other server takes to reach this one.
	isCutOff   bool          // Whether some Envoy is cut off.

	began  time.Time
	rounds int
}

func (s *situation) barrier() barrier.Barrier {
	s.began = time.Now()
	other := roster.Server{Member: &fleet.Member{ID: uuid.UUID{2}}, State: s.state, StoppedAt: s.began, Absent: s.isAbsent}
	if s.silentFor > 0 {
		other.SilentUntil = s.began.Add(s.silentFor)
	}
	return barrier.Barrier{
		Roster: func() roster.List { return roster.List{other} },
		Missing: func(string) (gaps barrier.Gaps) {
			if time.Since(s.began) < s.strandsFor {
				gaps.Blocking = append(gaps.Blocking, barrier.Gap{Text: "stranded", Server: other.ID})
			}
			if s.isCutOff {
				gaps.Blocking = append(gaps.Blocking, barrier.Gap{Text: "cut off"})
			}
			return gaps
		},
	}
}

func (s *situation) query(policy barrier.GapPolicy) barrier.Query {
	return barrier.Query{
		OnGap: policy,
		Local: func(context.Context, time.Duration) barrier.Answer {
			s.rounds++
			return barrier.Answer{Done: true}
		},
		Remote: func(context.Context, *fleet.Member, time.Duration) barrier.Answer { return barrier.Answer{Done: true} },
	}
}

func TestEachPolicyWaitsForItsGaps(t *testing.T) {
	type ending struct {
		outcome barrier.Outcome
		seconds int
	}
	const timeout = 60
	atOnce, afterReconnect := ending{barrier.Confirmed, 0}, ending{barrier.Confirmed, 4}
	exceptAtOnce, never := ending{barrier.ConfirmedExceptGaps, 0}, ending{barrier.Pending, timeout}
	for name, tt := range map[string]struct {
		situation
		all, failover, none ending
	}{
		"nothing is missing":     {situation{state: roster.Active}, atOnce, atOnce, atOnce},
		"an Envoy is cut off":    {situation{state: roster.Active, isCutOff: true}, never, exceptAtOnce, exceptAtOnce},
		"a server is leaving":    {situation{state: roster.Leaving}, afterReconnect, afterReconnect, exceptAtOnce},
		"a server has left":      {situation{state: roster.Left}, afterReconnect, afterReconnect, exceptAtOnce},
		"a server was restarted": {situation{state: roster.Replaced}, afterReconnect, afterReconnect, exceptAtOnce},
		"a server was revoked":   {situation{state: roster.Revoked}, afterReconnect, afterReconnect, exceptAtOnce},
		"a server is lost":       {situation{state: roster.Lost}, afterReconnect, afterReconnect, exceptAtOnce},
		"a server was dismissed": {situation{state: roster.Dismissed}, atOnce, atOnce, atOnce},
		"a server is absent":     {situation{state: roster.Lost, isAbsent: true}, atOnce, atOnce, atOnce},
		"a server is silent":     {situation{state: roster.Lost, silentFor: time.Hour}, never, afterReconnect, exceptAtOnce},
		"an absent server is silent for a while": {situation{state: roster.Lost, isAbsent: true, silentFor: 30 * time.Second},
			ending{barrier.Confirmed, 30}, atOnce, atOnce},
		"a lost server's Envoy moves slowly": {situation{state: roster.Lost, strandsFor: 9 * time.Second},
			ending{barrier.Confirmed, 9}, ending{barrier.Confirmed, 9}, exceptAtOnce},
		"a lost server's Envoy stays": {situation{state: roster.Lost, strandsFor: time.Hour},
			never, ending{barrier.ConfirmedExceptGaps, 20}, exceptAtOnce},
	} {
		for policy, want := range map[barrier.GapPolicy]ending{
			barrier.WaitForAllGaps: tt.all, barrier.WaitForFailover: tt.failover, barrier.WaitForNoGap: tt.none,
		} {
			synctest.Test(t, func(t *testing.T) {
				s := tt.situation
				result := s.barrier().Wait(t.Context(), s.query(policy), timeout*time.Second)
				if got := (ending{result.Outcome, int(time.Since(s.began).Seconds())}); got != want {
					t.Errorf("%s, policy %d: got %+v, want %+v", name, policy, got, want)
				}
				isOnlySilent := s.silentFor > 0 && want == never
				hasWarning, hasReasons := result.Gaps.Warning() != "", len(result.WaitingFor()) > 0
				if hasWarning != (want.outcome != barrier.Confirmed && !isOnlySilent) || hasReasons != (want.outcome == barrier.Pending) {
					t.Errorf("%s, policy %d: the result is %+v", name, policy, result)
				}
				if s.rounds > 3 {
					t.Errorf("%s, policy %d: the servers were asked %d times", name, policy, s.rounds)
				}
			})
		}
		synctest.Test(t, func(t *testing.T) {
			s := tt.situation
			b := s.barrier()
			for b.JudgeMemberDrain("web").WaitingFor != "" {
				time.Sleep(time.Second)
			}
			got := ending{barrier.Confirmed, int(time.Since(s.began).Seconds())}
			if b.JudgeMemberDrain("web").Warning != "" {
				got.outcome = barrier.ConfirmedExceptGaps
			}
			if got != tt.failover {
				t.Errorf("%s, for a member: got %+v, want %+v", name, got, tt.failover)
			}
		})
	}
}

func TestServerThatIsLostDuringTheLastRoundIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other := roster.Server{Member: &fleet.Member{ID: uuid.UUID{2}}, State: roster.Active}
		s, answers := new(situation), 0
		q := s.query(barrier.WaitForFailover)
		q.Remote = func(context.Context, *fleet.Member, time.Duration) barrier.Answer {
			answers++
			if answers == 2 {
				other.State = roster.Lost
				other.StoppedAt = time.Now()
			}
			return barrier.Answer{Done: true}
		}
		result := barrier.Barrier{Roster: func() roster.List { return roster.List{other} }}.Wait(t.Context(), q, time.Minute)
		if waited := time.Since(other.StoppedAt); result.Outcome != barrier.Confirmed || answers != 2 || waited < 4*time.Second {
			t.Errorf("%v after the loss, the result is %+v", waited, result)
		}
	})
}

func TestLateRestartOfACrashedServerHoldsUpAWaitButNoDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		crashed := &fleet.Member{ID: uuid.UUID{2}, Liveness: fleet.Dead, Since: time.Now().Add(-time.Minute)}
		b := barrier.Barrier{Roster: func() roster.List {
			return roster.List{{Member: crashed, State: roster.Replaced, StoppedAt: time.Now()}}
		}}
		for policy, want := range map[barrier.GapPolicy]barrier.Outcome{
			barrier.WaitForAllGaps: barrier.Pending, barrier.WaitForFailover: barrier.ConfirmedExceptGaps,
		} {
			if got := b.Wait(t.Context(), new(situation).query(policy), 0); got.Outcome != want {
				t.Errorf("policy %d: the result is %+v", policy, got)
			}
		}
	})
}

func TestInterruptedWaitIsNeverConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &situation{state: roster.Active}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		result := s.barrier().Wait(ctx, s.query(barrier.WaitForFailover), time.Minute)
		if result.Outcome != barrier.Pending || len(result.WaitingFor()) == 0 {
			t.Errorf("after one round the result is %+v", result)
		}
	})
}

func TestServerThatDoesNotAnswerIsAGapForACallerThatCannotWait(t *testing.T) {
	for state, want := range map[roster.State]int{roster.Active: 1, roster.Dismissed: 0} {
		b := (&situation{state: state}).barrier()
		if gaps := b.Gaps("web", b.Roster()[0].Member); len(gaps.Blocking) != want {
			t.Errorf("%s: the gaps are %+v", state, gaps)
		}
	}
}

func TestAbsentServerLimitsTheResultToConnectedClients(t *testing.T) {
	s := situation{state: roster.Lost, isAbsent: true}
	if gaps := s.barrier().Gaps("shop"); !gaps.Any || len(gaps.Blocking) > 0 {
		t.Errorf("the gaps are %+v, want missing clients that block nothing", gaps)
	}
}

func TestWaitLastsUntilRequestsFinishButDoesNotFailForThem(t *testing.T) {
	const timeout = 10 * time.Second
	for _, tt := range []struct {
		requestsLast, wantWait time.Duration
		wantInFlight           int
	}{
		{0, 0, 0},
		{3 * time.Second, 3 * time.Second, 0},
		{time.Hour, timeout, 5},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := situation{state: roster.Active}
			b, q := s.barrier(), s.query(barrier.WaitForAllGaps)
			// The Envoys subscribe at this server, and one of them reports to the other.
			q.Local = func(context.Context, time.Duration) barrier.Answer {
				return barrier.Answer{Done: true, Busy: time.Since(s.began) < tt.requestsLast, InFlight: 2}
			}
			q.Remote = func(context.Context, *fleet.Member, time.Duration) barrier.Answer {
				return barrier.Answer{Done: true, InFlight: 3}
			}
			result := b.Wait(t.Context(), q, timeout)
			waited := time.Since(s.began).Truncate(time.Second)
			if result.Outcome != barrier.Confirmed || result.InFlight != tt.wantInFlight || waited != tt.wantWait {
				t.Errorf("with requests of %v, the result after %v is %+v", tt.requestsLast, waited, result)
			}
		})
	}
}

func TestOperatorIsToldOnceOfAServerThatHasJustFallenSilent(t *testing.T) {
	paused, other := uuid.UUID{1}, uuid.UUID{2}
	gaps := barrier.Gaps{
		Blocking: []barrier.Gap{{Text: "stopped", Server: paused}, {Text: "other", Server: other}},
		Silent:   []barrier.Gap{{Text: "silent", Server: paused}},
	}
	if got := gaps.ForOperators().Blocking; len(got) != 2 || got[0].Text != "other" || got[1].Text != "silent" {
		t.Errorf("the gaps are %+v", got)
	}
}

// Such a server has no record of the Envoys that still use the endpoint.
func TestServerThatStartsWithoutDataInARunningFleetWaitsForEnvoysToReconnect(t *testing.T) {
	for name, tt := range map[string]struct {
		applicationAge, otherServerAge time.Duration // The other server exists only if it has an age.
		waits                          bool
	}{
		"the application is older":      {applicationAge: time.Hour, waits: true},
		"the fleet is new":              {applicationAge: -time.Second},
		"both servers have lost theirs": {applicationAge: time.Hour, otherServerAge: time.Second, waits: true},
		"another server has the data":   {applicationAge: time.Hour, otherServerAge: time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			var servers roster.List
			if tt.otherServerAge > 0 {
				servers = roster.List{{Member: &fleet.Member{Started: start.Add(-tt.otherServerAge)}, State: roster.Active}}
			}
			application := &fleet.Member{Role: fleet.RoleUpstream, Started: start.Add(-tt.applicationAge)}
			b := barrier.Barrier{
				Roster:    func() roster.List { return servers },
				DataSince: func() time.Time { return start },
				Members:   func() []*fleet.Member { return []*fleet.Member{application} },
			}
			result := b.Wait(t.Context(), new(situation).query(barrier.WaitForFailover), time.Minute)
			if took := time.Since(start); result.Outcome != barrier.Confirmed || (took >= 4*time.Second) != tt.waits {
				t.Errorf("%s: after %v, the result is %+v", name, took, result)
			}
		})
	}
}

// Only the absent servers knew their Envoys, which try each of them before they come here.
func TestServerThatStartsWithoutTheOthersWaitsForTheirEnvoys(t *testing.T) {
	for absent, want := range map[int]time.Duration{0: 0, 1: 6 * time.Second, 2: 8 * time.Second, 50: 20 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			var servers roster.List
			for range absent {
				servers = append(servers, roster.Server{Member: &fleet.Member{ID: uuid.New()}, State: roster.Lost, Absent: true})
			}
			b := barrier.Barrier{Roster: func() roster.List { return servers }, Started: time.Now()}
			if got := b.AwaitsUnknownClients(); got != (absent > 0) {
				t.Errorf("with %d absent servers, a new server awaits unknown clients: %t", absent, got)
			}
			result := b.Wait(t.Context(), new(situation).query(barrier.WaitForFailover), time.Minute)
			if took := time.Since(b.Started).Truncate(time.Second); result.Outcome != barrier.Confirmed || took != want {
				t.Errorf("with %d absent servers, the result is %+v after %v, want a confirmation after %v", absent, result, took, want)
			}
			if b.AwaitsUnknownClients() {
				t.Errorf("with %d absent servers, the server still awaits unknown clients after %v", absent, want)
			}
		})
	}
}
