package status

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

const spareAddr = "10.0.0.2:80"

// addSpare gives the first service a healthy endpoint of version 2 that is out of service.
func addSpare(in *Input) *registry.Endpoint {
	spare := endpoint(spareAddr, registry.StateHealthy, false)
	spare.Tags = map[string]string{"version": "2"}
	in.Snapshot.Services[0].Endpoints = append(in.Snapshot.Services[0].Endpoints, spare)
	return spare
}

func withDrainedSpare(reason string) func(*Input) {
	return func(in *Input) {
		addSpare(in).Override = &override.Override{
			Service: "shop", Endpoint: spareAddr, State: override.Drain, Actor: "ann", Reason: reason,
		}
	}
}

// splitOfShop returns a split that gives one version a share, and the rest the remainder.
func splitOfShop(version string, share split.Share, served ...int) *registry.Split {
	return &registry.Split{Served: served, Override: &override.Override{
		Service: "shop", Endpoint: override.SplitKey, Actor: "git", Owner: "git",
		Split: &split.Split{Tag: "version", Groups: []split.Group{{Value: version, Share: share}, {Rest: true, Share: split.Whole - share}}},
	}}
}

func TestOutageNamesTheOverrideThatKeepsAHealthyEndpointOut(t *testing.T) {
	const undrain, auto = "rollcall undrain shop " + spareAddr, "rollcall split shop auto"
	withLeftover := func(in *Input) {
		addSpare(in)
		in.Snapshot.Services[0].Split = splitOfShop("1", split.Whole, 0, 0)
	}
	withRollback := func(in *Input) {
		addSpare(in)
		s := splitOfShop("2", 0, 0, len(in.Snapshot.Services[0].Served()))
		s.Override.Step = split.RolledBack
		in.Snapshot.Services[0].Split = s
	}
	for name, tt := range map[string]struct {
		incident
		then string
	}{
		"a crash beside a drain": {incident{state: registry.StateDead, change: withDrainedSpare("a leak"),
			explanation: "; 10.0.0.2:80 is healthy, but drained by ann: a leak"}, undrain},
		"a drain with a long reason": {incident{state: registry.StateDead, change: withDrainedSpare(strings.Repeat("x", override.MaxReasonBytes)),
			explanation: "its ports refuse connections; 10.0.0.2:80 is healthy, but drained by ann: xxx"}, undrain},
		"an exclusion with a long reason beside a drain": {incident{state: registry.StateDead, change: func(in *Input) {
			in.Snapshot.Services[0].Last.Override = &override.Override{State: override.Exclude, Reason: strings.Repeat("x", override.MaxReasonBytes)}
			withDrainedSpare("a leak")(in)
		}, explanation: "; 10.0.0.2:80 is healthy, but drained by ann: a leak"}, undrain},
		"errors beside a drain": {incident{state: registry.StateHealthy, isServed: true, change: withDrainedSpare(""),
			explanation: "; 10.0.0.2:80 is healthy, but drained by ann"}, ""},
		"a failing endpoint beside a drain": {incident{state: registry.StateLying, isServed: true, change: withDrainedSpare(""),
			explanation: "; 10.0.0.2:80 is healthy, but drained by ann"}, undrain},
		"a failing endpoint after a rollback": {incident{state: registry.StateLying, isServed: true, change: withRollback,
			explanation: "because the ramp was rolled back"}, ""},
		"an empty pin": {incident{state: registry.StateHealthy, change: func(in *Input) {
			in.Snapshot.Services[0].Mode = override.Pin
			in.Snapshot.Services[0].Last.Source = registry.Gossip
		}, explanation: "; 1 endpoint is healthy, but the service is pinned to an empty list"}, "rollcall unpin shop"},
		"a release under a leftover split": {incident{state: registry.StateLeft, change: withLeftover,
			explanation: "is healthy, but kept out by the split: the rest gets 0 % of the requests, as set by git (declared in a file)"}, auto},
		"a crash after a rollback": {incident{state: registry.StateDead, change: withRollback,
			explanation: "version=2 gets 0 % of the requests, because the ramp was rolled back"}, auto},
		"errors after a rollback": {incident{state: registry.StateHealthy, isServed: true, change: withRollback,
			explanation: "version=2 gets 0 % of the requests, because the ramp was rolled back"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			for view, symptoms := range symptomsByView(t, tt.input()) {
				if len(symptoms) == 0 {
					t.Errorf("%s has no symptom", view)
				}
				for _, f := range symptoms {
					if !strings.Contains(f.Text, tt.explanation) || f.Then != tt.then || strings.Contains(f.IfIntended, "retire") {
						t.Errorf("%s says %q, then %q, and if intended %q", view, f.Text, f.Then, f.IfIntended)
					}
					if f.ThenUnpins != (tt.then == "rollcall unpin shop") {
						t.Errorf("%s has the remedy %q, and then_unpins is %t", view, f.Then, f.ThenUnpins)
					}
				}
			}
		})
	}
}

func TestDrainOfTheLastEndpointIsMentionedOnce(t *testing.T) {
	in := incident{state: registry.StateHealthy}.input()
	last := in.Snapshot.Services[0].Last
	last.Override = &override.Override{Service: "shop", Endpoint: "old@m1", State: override.Drain}
	if f := Evaluate(in).Problems[0]; strings.Count(f.Text, "drained") != 1 || f.Then != "rollcall undrain shop old@m1" || f.IfIntended != "" {
		t.Errorf("the first problem is %+v", f)
	}
}

func TestOutageMentionsASplitThatWouldStillKeepTheDrainedLastEndpointOut(t *testing.T) {
	in := incident{state: registry.StateHealthy}.input()
	shop := in.Snapshot.Services[0]
	shop.Last.Override = &override.Override{Service: "shop", Endpoint: "old@m1", State: override.Drain}
	shop.Split = splitOfShop("2", split.Whole, 0, 0)
	if f := Evaluate(in).Problems[0]; !strings.Contains(f.Text, "drained, and kept out by the split") {
		t.Errorf("the first problem is %+v", f)
	}
}

func TestSplitsProblemIsShownByAServerThatHasNotReceivedTheSplit(t *testing.T) {
	shop := service("shop", endpoint("10.0.0.1:80", registry.StateHealthy, true))
	local := ReportOf(Input{Now: now, Server: client.Server{ID: "1"}, Snapshot: settled(shop)})
	shop.Split = splitOfShop("2", 20_000, 0, 1)
	peer := sendReport(t, ReportOf(Input{Now: now, Server: client.Server{ID: "2"}, Snapshot: settled(shop)}))
	if problems := MergeReports([]Report{local, peer}, nil).Problems; len(problems) != 1 || problems[0].IfIntended == "rollcall split shop auto" {
		t.Errorf("the problems are %+v", problems)
	}
}

func TestNoteAboutASplitListsTheEndpointsThatWouldReturnWithoutIt(t *testing.T) {
	in := Input{Now: now, Snapshot: settled(service("shop", endpoint("10.0.0.1:80", registry.StateHealthy, true)))}
	addSpare(&in)
	s := splitOfShop("2", 0, 0, 1)
	s.Override.Owner = ""
	in.Snapshot.Services[0].Split, in.Overrides = s, []override.Override{*s.Override}
	const want = "; without it, " + spareAddr + " would get traffic again"
	if notes := Evaluate(in).Notes; !slices.ContainsFunc(notes, func(f client.Finding) bool { return strings.HasSuffix(f.Text, want) }) {
		t.Errorf("the notes are %+v, want %q", notes, want)
	}
}

func TestSplitsProblemSaysWhatToDo(t *testing.T) {
	for name, tt := range map[string]struct {
		change                 func(*Input, *registry.Split)
		text, then, ifIntended string
	}{
		"a canary is gone": {func(*Input, *registry.Split) {}, "the others get its requests", "", "rollcall split shop auto"},
		"a canary is gone, and another version is kept out": {func(in *Input, s *registry.Split) {
			addSpare(in).Tags["version"] = "3"
			s.Override.Split.Groups = slices.Insert(s.Override.Split.Groups, 1, split.Group{Value: "3"})
			s.Served = []int{0, 0, 1}
		}, "the others get its requests", "", ""},
		"a canary is gone, and two other versions serve": {func(in *Input, s *registry.Split) {
			third := addSpare(in)
			third.Tags["version"], third.Served = "3", true
			s.Override.Split.Groups = []split.Group{{Value: "2", Share: 20_000}, {Value: "3", Share: 40_000}, {Rest: true, Share: 40_000}}
			s.Served = []int{0, 1, 1}
		}, "the others get its requests", "", ""},
		"the main version is gone, and a rolled-back one is healthy": {func(in *Input, s *registry.Split) {
			addSpare(in)
			s.Override.Split.Groups = []split.Group{{Value: "1", Share: 95_000}, {Value: "2"}, {Rest: true, Share: 5_000}}
			s.Served, s.Dropped = []int{0, 0, 1}, 95_000
		}, "(declared in a file)", "rollcall split shop auto", ""},
		"the main version is drained": {func(in *Input, s *registry.Split) {
			withDrainedSpare("")(in)
			s.Dropped = 95_000
		}, "10.0.0.2:80 is healthy, but drained by ann", "rollcall undrain shop " + spareAddr, ""},
	} {
		in := Input{Now: now, Snapshot: settled(service("shop", endpoint("10.0.0.1:80", registry.StateHealthy, true)))}
		in.Snapshot.Services[0].Split = splitOfShop("2", 20_000, 0, 1)
		tt.change(&in, in.Snapshot.Services[0].Split)
		problems := Evaluate(in).Problems
		if len(problems) != 1 || !strings.HasSuffix(problems[0].Text, tt.text) || problems[0].Then != tt.then || problems[0].IfIntended != tt.ifIntended {
			t.Errorf("%s: the problems are %+v", name, problems)
		}
	}
}

func TestRampThatWaitsToRollBackSaysWhy(t *testing.T) {
	const want = "shop: the ramp of version=2 has been waiting for 1m0s to roll back, because endpoint 10.0.0.3:80 is dead; " +
		"no healthy endpoint outside that group could take over"
	for step, isProblem := range []bool{true, false} {
		ramp := override.Ramp{Override: *splitOfShop("2", split.Whole).Override, Elapsed: time.Hour}
		ramp.Split.Ramp = &split.Ramp{Steps: make([]split.Step, 2)}
		ramp.Position = split.Position{Step: step, Waiting: split.Waiting{Reason: "endpoint 10.0.0.3:80 is dead", At: 59 * time.Minute}}
		s := Evaluate(Input{Now: now, Snapshot: settled(), Ramps: []override.Ramp{ramp}})
		isWanted := func(f client.Finding) bool { return f.Text == want }
		if slices.ContainsFunc(s.Problems, isWanted) != isProblem || slices.ContainsFunc(s.Notes, isWanted) == isProblem {
			t.Errorf("at step %d, the problems are %+v, and the notes %+v", step, s.Problems, s.Notes)
		}
	}
}

func TestRampWithoutARequestIsOnlyANote(t *testing.T) {
	const want = "shop: Envoys have reported no request to version=2 since counting began 1m0s ago; " +
		"make sure that it works before you stop the other endpoints"
	in := Input{Now: now, Snapshot: settled(), Ramps: []override.Ramp{{Override: *splitOfShop("2", split.Whole).Override}}}
	if s := Evaluate(in); len(s.Notes) > 0 {
		t.Errorf("after a request, the notes are %+v", s.Notes)
	}
	in.UntestedRamps = map[string]time.Time{"shop": now.Add(-time.Minute)}
	if s := Evaluate(in); len(s.Problems) > 0 || len(s.Notes) != 1 || s.Notes[0].Text != want {
		t.Errorf("the problems are %+v, and the notes %+v", s.Problems, s.Notes)
	}
}

func TestRampGetsTheNoteAboutItsExpiryOnlyOnceItHasStopped(t *testing.T) {
	for name, tt := range map[string]struct {
		ramp     override.Ramp
		wantNote bool
	}{
		"it is advancing":        {override.Ramp{}, false},
		"it is at its last step": {override.Ramp{Position: split.Position{Step: 1}}, true},
		"it is paused":           {override.Ramp{Course: split.Course{Paused: true}}, true},
		"it was rolled back":     {override.Ramp{Rollback: &override.Override{Actor: "ann"}}, true},
	} {
		ramp := tt.ramp
		ramp.Override = *splitOfShop("2", split.Whole).Override
		ramp.Owner = "" // An override from a file never gets the note.
		ramp.Split.Ramp = &split.Ramp{Steps: make([]split.Step, 2)}
		in := Input{Now: now, Snapshot: settled(), Overrides: []override.Override{ramp.Override}, Ramps: []override.Ramp{ramp}}
		notes := Evaluate(in).Notes
		isAboutExpiry := func(f client.Finding) bool { return strings.Contains(f.Text, "split of shop has no expiry") }
		if slices.ContainsFunc(notes, isAboutExpiry) != tt.wantNote {
			t.Errorf("%s: the notes are %+v", name, notes)
		}
	}
}

func TestNoteSaysThatAnOverrideHasOutlivedItsPurpose(t *testing.T) {
	drainOf := func(addr string) override.Override {
		return override.Override{Service: "shop", Endpoint: addr, State: override.Drain, Actor: "ann"}
	}
	for want, o := range map[string]override.Override{
		"by ann; no endpoint has that address now": drainOf(spareAddr),
		"by ann": drainOf("10.0.0.1:80"),
	} {
		in := Input{Now: now, Snapshot: settled(service("shop", endpoint("10.0.0.1:80", registry.StateHealthy, true)))}
		in.Overrides = []override.Override{o}
		if notes := Evaluate(in).Notes; !slices.ContainsFunc(notes, func(f client.Finding) bool { return strings.HasSuffix(f.Text, want) }) {
			t.Errorf("the notes are %+v, want %q", notes, want)
		}
	}
}

func TestFinishedRampIsCountedButGetsNoNote(t *testing.T) {
	for _, until := range []time.Time{{}, now.Add(time.Minute)} {
		for isFinished, wantNotes := range map[bool]int{false: 1, true: 0} {
			ramp := *splitOfShop("2", split.Whole).Override
			ramp.Finished, ramp.Owner, ramp.Until = isFinished, "", until
			s := Evaluate(Input{Now: now, Snapshot: settled(), Overrides: []override.Override{ramp}})
			if len(s.Notes) != wantNotes || s.Overrides.WithoutEnd+s.Overrides.EndingSoon != 1 {
				t.Errorf("finished %t, until %s: the notes are %+v, and the counts %+v", isFinished, until, s.Notes, s.Overrides)
			}
		}
	}
}

func TestShareThatIsMerelyUnevenIsANote(t *testing.T) {
	for text, tt := range map[string]struct {
		canaries               int
		isImprecise, isProblem bool
	}{
		"spread unevenly across zones":     {canaries: 1},
		"too many endpoints for its share": {canaries: 1, isImprecise: true, isProblem: true},
		"has no endpoint in service":       {isProblem: true},
	} {
		shop := service("shop", endpoint("10.0.0.1:80", registry.StateHealthy, true))
		shop.Split = splitOfShop("2", 25_000, tt.canaries, 4)
		shop.Split.Shares = []split.Share{20_000, 80_000}
		shop.Split.Uneven, shop.Split.Imprecise = true, tt.isImprecise
		s := Evaluate(Input{Now: now, Snapshot: settled(shop)})
		isWanted := func(f client.Finding) bool { return strings.Contains(f.Text, text) }
		if slices.ContainsFunc(s.Problems, isWanted) != tt.isProblem || slices.ContainsFunc(s.Notes, isWanted) == tt.isProblem {
			t.Errorf("%s: the problems are %+v, and the notes %+v", text, s.Problems, s.Notes)
		}
	}
}
