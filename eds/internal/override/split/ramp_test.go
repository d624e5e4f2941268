package split

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

// rampSplit is a ramp of 5 %, 25 %, 50 % and 100 %, a minute each.
func rampSplit() *Split {
	return &Split{Tag: "version", Groups: []Group{{Value: "2", Share: Whole}, {Rest: true}}, Ramp: &Ramp{
		Steps: []Step{{5_000, time.Minute}, {25_000, time.Minute}, {50_000, time.Minute}, {Share: Whole}}, AbortOn: []string{AbortEndpoint},
	}}
}

func TestStepsAreDueAtTheirTime(t *testing.T) {
	r := rampSplit().Ramp
	for _, tt := range []struct {
		course  Course
		elapsed time.Duration
		step    int
		since   time.Duration
	}{
		{Course{}, 0, 0, 0},
		{Course{}, time.Minute - 1, 0, 0},
		{Course{}, time.Minute, 1, time.Minute},
		{Course{}, time.Hour, 3, 3 * time.Minute},
		{Course{Step: 1, At: 10 * time.Minute, Paused: true}, time.Hour, 1, 10 * time.Minute},
		{Course{Step: 2, At: 20 * time.Minute}, 20*time.Minute + 59*time.Second, 2, 20 * time.Minute},
		{Course{Step: 2, At: 20 * time.Minute}, 21 * time.Minute, 3, 21 * time.Minute},
	} {
		if step, since := r.Due(tt.course, tt.elapsed); step != tt.step || since != tt.since {
			t.Errorf("%+v after %s: step %d since %s, want %d since %s", tt.course, tt.elapsed, step, since, tt.step, tt.since)
		}
	}
}

func TestAGroupFailsOnlyWhereTheOthersDoNot(t *testing.T) {
	r := &Ramp{MaxErrors: DefaultMaxErrors}
	for _, tt := range []struct {
		group, others Requests
		fails         bool
	}{
		{Requests{100, 100}, Requests{2000, 0}, true},
		{Requests{4, 4}, Requests{2000, 0}, false},
		{Requests{5, 5}, Requests{2000, 0}, true},
		{Requests{20, 5}, Requests{2000, 0}, true},
		{Requests{100, 11}, Requests{2000, 0}, false}, // it may be chance
		{Requests{100, 12}, Requests{2000, 0}, true},
		{Requests{10_000, 500}, Requests{2000, 0}, false}, // just what is allowed
		{Requests{10_000, 600}, Requests{2000, 0}, true},
		{Requests{100, 50}, Requests{2000, 600}, false},
		{Requests{100, 60}, Requests{2000, 600}, true},
		{Requests{100, 100}, Requests{}, true},
		{Requests{5e9, 5e8}, Requests{20e9, 20e8}, false}, // as often as the others, for months
	} {
		if r.IsFailing(tt.group, tt.others) != tt.fails {
			t.Errorf("%+v beside %+v: want %t", tt.group, tt.others, tt.fails)
		}
	}
}

func TestSharesFollowTheStep(t *testing.T) {
	s := rampSplit()
	if err := s.Check(); err != nil {
		t.Fatal(err)
	}
	for step, want := range map[int]Share{0: 5_000, 1: 25_000, 3: Whole, RolledBack: 0} {
		if at := s.AtStep(step); at.Groups[0].Share != want || at.Groups[1].Share != Whole-want {
			t.Errorf("step %d: %s", step, at)
		}
	}
	for want, change := range map[string]func(*Split){
		"a ramp is for one group and the rest":                                 func(s *Split) { s.Groups = []Group{{Value: "1"}, {Value: "2", Share: Whole}} },
		"the ramp has 1 steps: want 2 to 50":                                   func(s *Split) { s.Ramp.Steps = s.Ramp.Steps[3:] },
		"each step of a ramp except the last needs a duration, such as 5%/10m": func(s *Split) { s.Ramp.Steps[1].For = 0 },
		`abort_on has "x": want guard, endpoint, nack, errors`:                 func(s *Split) { s.Ramp.AbortOn = []string{"x"} },
	} {
		s := rampSplit()
		if change(s); s.Check() == nil || s.Check().Error() != want {
			t.Errorf("%v, want %s", s.Check(), want)
		}
	}
}

// server is an EDS server in made-up time. What it has of the others may be late.
type server struct {
	Position
	course        Course
	stamp         int // of course: the latest wins
	back          bool
	behind, alone bool
	elapsed       time.Duration // by its own clock, which never goes back
}

// Whatever the messages, restarts, clients and partitions, no server is ahead of the ramp's time,
// and none goes back without a pause, an operator or a rollback.
func TestNoServerIsAheadOfTimeOrGoesBackWithoutACause(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r, stamp := rampSplit().Ramp, 0
		servers := make([]server, 3)
		order := func(s *server, c Course) { // reaches the others later, if at all
			stamp++
			s.course, s.stamp = c, stamp
		}
		for range rapid.IntRange(1, 200).Draw(t, "moments") {
			s := &servers[rapid.IntRange(0, 2).Draw(t, "server")]
			switch rapid.SampledFrom([]string{"time", "time", "time", "message", "restart", "clients", "partition", "pause", "go", "back", "trouble"}).Draw(t, "event") {
			case "time":
				d := time.Duration(rapid.IntRange(0, 90).Draw(t, "seconds")) * time.Second
				for i := range servers {
					servers[i].elapsed += d
				}
			case "message":
				o := servers[rapid.IntRange(0, 2).Draw(t, "from")]
				if s.back = s.back || o.back; o.stamp > s.stamp {
					s.course, s.stamp = o.course, o.stamp
				}
			case "restart": // the disk has what is exported
				s.Position = Position{Step: s.Step, Course: s.Course}
			case "clients":
				s.behind = !s.behind
			case "partition":
				s.alone = !s.alone
			case "pause":
				if s.Step != RolledBack {
					order(s, Course{Step: s.Step, At: s.elapsed, Paused: true})
				}
			case "go":
				if s.Step != RolledBack && s.Step < len(r.Steps)-1 {
					order(s, Course{Step: s.Step + 1, At: s.elapsed})
				}
			case "back":
				s.back = true
			}
			was := s.Position
			next, does, why := was.Next(r, Observation{
				Elapsed: s.elapsed, Course: s.course, RolledBack: s.back, Acked: func() bool { return !s.behind }, PeersReachable: func() bool { return !s.alone },
			})
			s.Position = next
			due, _ := r.Due(s.course, s.elapsed)
			switch {
			case next.Step > due:
				t.Fatalf("step %d where %d is due: %+v", next.Step, due, s)
			case was.Step == RolledBack && next.Step != RolledBack:
				t.Fatalf("a rollback is not final: %+v", s)
			case next.Step < was.Step && !s.back && was.Course == s.course:
				t.Fatalf("back from step %d without a cause: %+v", was.Step, s)
			case next.Step > was.Step && was.Course == s.course && (next.Step != was.Step+1 || s.behind || s.alone):
				t.Fatalf("from step %d although clients or servers are behind: %+v", was.Step, s)
			case does == Pause:
				if why == "" {
					t.Fatal("a pause without a reason")
				}
				order(s, Course{Step: next.Step, At: s.elapsed, Paused: true})
			}
		}
	})
}

func TestARampWaitsForItsClientsAndThenPauses(t *testing.T) {
	r, behind := rampSplit().Ramp, true
	at := func(p Position, elapsed time.Duration) (Position, Command) {
		next, order, _ := p.Next(r, Observation{Elapsed: elapsed, Acked: func() bool { return !behind }, PeersReachable: func() bool { return true }})
		return next, order
	}
	p, order := at(Position{}, time.Minute)
	if p.Step != 0 || order != None {
		t.Fatalf("%+v, %d", p, order)
	}
	if p, order = at(p, time.Minute+9*time.Second); p.Step != 0 || order != None {
		t.Fatalf("%+v, %d", p, order)
	}
	if _, order := at(p, time.Minute+10*time.Second); order != Pause {
		t.Errorf("order %d after 10 s, want a pause", order)
	}
	behind = false
	if p, order = at(p, time.Minute+9*time.Second); p.Step != 1 || order != None {
		t.Errorf("%+v, %d", p, order)
	}
}

func TestTroubleTakesARampBackForGood(t *testing.T) {
	r := rampSplit().Ramp
	p, order, why := Position{Step: 2}.Next(r, Observation{Elapsed: 2 * time.Minute, AbortReason: "an endpoint is dead"})
	if p.Step != RolledBack || order != RollBack || why != "an endpoint is dead" {
		t.Fatalf("%+v, %d, %s", p, order, why)
	}
	if p, order, _ = p.Next(r, Observation{Elapsed: time.Hour, Course: Course{Step: 3}}); p.Step != RolledBack || order != None {
		t.Errorf("%+v, %d", p, order)
	}
}
