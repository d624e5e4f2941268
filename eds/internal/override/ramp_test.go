package override

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
)

// rampOverride returns a ramp of 5% for a minute, 25% for a minute, and then 100%.
func rampOverride() Override {
	return Override{Service: "web", Endpoint: SplitKey, Split: &split.Split{
		Tag: "version", Groups: []split.Group{{Value: "2", Share: split.Whole}, {Rest: true}},
		Ramp: &split.Ramp{Steps: []split.Step{{Share: 5_000, For: time.Minute}, {Share: 25_000, For: time.Minute}, {Share: split.Whole}}},
	}}
}

// exchange replicates all records between two stores in both directions.
func exchange(t *testing.T, a, b *Store) {
	t.Helper()
	for _, pair := range [][2]*Store{{a, b}, {b, a}} {
		sent, err := Encode(slices.Collect(pair[0].Records(func(byte) bool { return true })))
		if err != nil {
			t.Fatal(err)
		}
		list, err := Decode(sent)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := pair[1].Merge(list); err != nil {
			t.Fatal(err)
		}
	}
	if a.Digest() != b.Digest() {
		t.Error("the digests differ after a full exchange")
	}
}

func rampOf(t *testing.T, s *Store) Ramp {
	t.Helper()
	r, ok := s.Ramp("web")
	if !ok || len(s.Ramps()) != 1 {
		t.Fatal("want exactly one active ramp, for the service web")
	}
	return r
}

func TestTrafficRampWithAnExpiryTimeIsRejected(t *testing.T) {
	o := rampOverride()
	o.Since, o.Until = epoch, epoch.Add(time.Hour)
	if err := o.Check(); err == nil || err.Error() != "a ramp has no end: leave out expires_in and until" {
		t.Error(err)
	}
}

func TestServerThatReceivesATrafficRampLateStartsAtTheScheduledStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newStore(t), newStore(t)
		set(t, a, rampOverride())
		time.Sleep(90 * time.Second)
		exchange(t, a, b)
		r := rampOf(t, b)
		if r.Position.Step != 1 || r.Elapsed != 90*time.Second || r.CurrentSplit().Groups[0].Share != 25_000 {
			t.Errorf("the ramp starts at step %d after %s with %s, want step 1 after 90 s with a quarter", r.Position.Step, r.Elapsed, r.CurrentSplit())
		}
		if at := rampOf(t, a).Position.Step; at != 0 {
			t.Errorf("the sender is at step %d, want 0 because nothing has advanced it", at)
		}
	})
}

func TestTrafficRampProgressSurvivesARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "db")
		s, db := open(t, path)
		set(t, s, rampOverride())
		_, before := s.Active()
		if err := s.SavePosition(rampOf(t, s), split.Position{Step: 1}); err != nil {
			t.Fatal(err)
		}
		list, revision := s.Active()
		if revision == before || list[0].Step != 1 {
			t.Errorf("got step %d at revision %d, want step 1 at a revision after %d", list[0].Step, revision, before)
		}
		time.Sleep(time.Minute)
		_ = db.Close()
		s, db = open(t, path)
		if r := rampOf(t, s); r.Position.Step != 1 || r.Elapsed != time.Minute {
			t.Errorf("after a restart, the ramp is at step %d after %s, want step 1 after a minute", r.Position.Step, r.Elapsed)
		}
		if err := s.ControlRamp(rampOf(t, s), true, split.Course{}, "ann", "errors"); err != nil {
			t.Fatal(err)
		}
		_ = db.Close()
		s, _ = open(t, path)
		if r := rampOf(t, s); r.Rollback == nil || r.Rollback.Reason != "errors" || r.Position.Step != split.RolledBack {
			t.Errorf("after a restart the rollback is %+v, want it in effect with its reason", r.Rollback)
		}
		if entries, err := s.Audit(time.Time{}, 10, ""); err != nil || entries[0].Action != RampRolledBack || entries[0].Override.Actor != "ann" {
			t.Errorf("the audit log has %+v (%v), want ann's rollback first", entries, err)
		}
	})
}

func TestOperatorChangeToATrafficRampTakesEffectAsSoonAsItIsReplicated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newStore(t), newStore(t)
		set(t, a, rampOverride())
		exchange(t, a, b)
		late := rampOf(t, a)
		for _, tt := range []struct {
			back   bool
			course split.Course
			share  split.Share
		}{{false, split.Course{Step: 1, At: time.Second}, 25_000}, {true, split.Course{}, 0}} {
			if err := a.ControlRamp(rampOf(t, a), tt.back, tt.course, "ann", ""); err != nil {
				t.Fatal(err)
			}
			if err := a.SavePosition(late, late.Position); err != nil { // This position is stale.
				t.Fatal(err)
			}
			exchange(t, a, b)
			for _, s := range []*Store{a, b} {
				if list, _ := s.Active(); list[0].CurrentSplit().Groups[0].Share != tt.share {
					t.Errorf("the share is %s, want %s", list[0].CurrentSplit().Groups[0].Share, tt.share)
				}
			}
		}
	})
}

// A server that has not received the rollback yet must not undo it by changing the ramp's course.
func TestTrafficRampStaysRolledBackWhenAStaleServerAdvancesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newStore(t), newStore(t)
		set(t, a, rampOverride())
		exchange(t, a, b)
		if err := a.ControlRamp(rampOf(t, a), true, split.Course{}, "ann", ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if err := b.ControlRamp(rampOf(t, b), false, split.Course{Step: 1, At: time.Second}, "bob", ""); err != nil {
			t.Fatal(err)
		}
		exchange(t, a, b)
		for _, s := range []*Store{a, b} {
			if r := rampOf(t, s); r.Rollback == nil || r.CourseChange == nil || r.Course.Step != 1 {
				t.Errorf("the ramp is %+v, want both the rollback and the change to step 1", r)
			}
		}
		set(t, b, rampOverride()) // The rollback does not apply to a new ramp.
		exchange(t, a, b)
		if r := rampOf(t, a); r.Rollback != nil || r.CourseChange != nil || r.Position.Step != 0 {
			t.Errorf("the next ramp begins with %+v, want step 0 without a rollback or a course change", r)
		}
	})
}

func TestFinishedRampStaysFinishedAtEveryServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "db")
		a, db := open(t, path)
		early, late := newStore(t), newStore(t)
		set(t, a, rampOverride())
		exchange(t, a, early)
		time.Sleep(time.Hour)
		if err := a.FinishRamp(rampOf(t, a)); err != nil {
			t.Fatal(err)
		}
		_ = db.Close()
		a, _ = open(t, path)
		exchange(t, a, early)
		exchange(t, a, late)
		// A pause can still arrive, although there is nothing left to pause.
		if err := a.ControlRamp(rampOf(t, a), false, split.Course{Step: 1, At: time.Hour, Paused: true}, "ann", ""); err != nil {
			t.Fatal(err)
		}
		for name, s := range map[string]*Store{"has restarted": a, "knew the ramp": early, "joins later": late} {
			if list, _ := s.Active(); !list[0].Finished || list[0].Step != 2 {
				t.Errorf("at a server that %s, the ramp is %+v", name, list[0])
			}
		}
		if entries, err := early.Audit(time.Time{}, 1, ""); err != nil || entries[0].Action != RampFinished {
			t.Errorf("the audit log has %+v (%v)", entries, err)
		}
		if err := a.ControlRamp(rampOf(t, a), true, split.Course{}, "ann", ""); err != nil {
			t.Fatal(err)
		}
		if r := rampOf(t, a); r.Finished || r.Step != split.RolledBack {
			t.Errorf("after a rollback by hand, the ramp is at %+v", r.Position)
		}
	})
}

func TestRefreshOfARampDoesNotOverwriteALaterChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t)
		set(t, s, rampOverride())
		var stale Ramp
		for _, step := range []int{1, 2} {
			stale = rampOf(t, s)
			if err := s.ControlRamp(stale, false, split.Course{Step: step, At: time.Second}, "ann", ""); err != nil {
				t.Fatal(err)
			}
		}
		if err := s.RefreshRamp(stale); err != nil || rampOf(t, s).Course.Step != 2 {
			t.Errorf("the course is %+v (%v), want the later one", rampOf(t, s).Course, err)
		}
	})
}

func control(t *testing.T, s *Store, rollBack bool, c split.Course, actor, reason string) {
	t.Helper()
	if err := s.ControlRamp(rampOf(t, s), rollBack, c, actor, reason); err != nil {
		t.Fatal(err)
	}
}

func TestPauseIsNotMistakenForTheEndOfARamp(t *testing.T) {
	for actor, reason := range map[string]string{SystemActor: "another EDS server does not answer", "ann": finishReason} {
		s := newStore(t)
		set(t, s, rampOverride())
		control(t, s, false, split.Course{Paused: true}, actor, reason)
		if r := rampOf(t, s); r.Finished || r.Step != 0 {
			t.Errorf("after a pause by %s, the ramp is at %+v", actor, r.Position)
		}
	}
}

func TestRampThatHasBeenReplacedCannotBeControlled(t *testing.T) {
	s := newStore(t)
	set(t, s, rampOverride())
	replaced := rampOf(t, s)
	set(t, s, rampOverride())
	if err := s.ControlRamp(replaced, true, split.Course{}, "ann", ""); !errors.Is(err, ErrStale) {
		t.Errorf("the rollback returned %v, want ErrStale", err)
	}
}

func TestEveryChangeOfCourseIsAudited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t)
		set(t, s, rampOverride())
		pause := split.Course{Paused: true}
		control(t, s, false, split.Course{Step: 1}, "ann", "")
		control(t, s, false, pause, "ann", "")
		time.Sleep(time.Second)
		control(t, s, false, pause, "bob", "")
		if entries, err := s.Audit(time.Time{}, 10, ""); err != nil || len(entries) != 4 {
			t.Errorf("the audit log has %+v (%v), want the ramp and three changes", entries, err)
		}
	})
}

func TestRefreshReplacesOnlyAStoppedRampThatNoFileDeclares(t *testing.T) {
	for name, tt := range map[string]struct {
		isDeclared, rollBack bool
		course               split.Course
		staysRamp            bool
	}{
		"rolled back":               {rollBack: true},
		"paused":                    {course: split.Course{Step: 1, Paused: true}},
		"paused at its last step":   {course: split.Course{Step: 2, Paused: true}, staysRamp: true},
		"declared, and rolled back": {isDeclared: true, rollBack: true, staysRamp: true},
	} {
		s, o := newStore(t), rampOverride()
		put := func(Override, bool) (Override, error) { return o, nil }
		if _, _, err := s.Edit(Edit{Key: o.Key, Actor: "git", SetOwner: tt.isDeclared, Change: put}); err != nil {
			t.Fatal(err)
		}
		if rampOf(t, s).NeedsRefresh(time.Now().Add(2 * refreshAfter)) {
			t.Errorf("%s: a ramp without a control record needs a refresh", name)
		}
		control(t, s, tt.rollBack, tt.course, "ann", "")
		if err := s.RefreshRamp(rampOf(t, s)); err != nil {
			t.Fatal(err)
		}
		if _, isRamp := s.Ramp("web"); isRamp != tt.staysRamp {
			t.Errorf("%s: it is still a ramp: %t", name, isRamp)
		}
	}
}

// The registry reuses what it has computed from an override for as long as the version is the same.
func TestEachStepOfARampIsANewVersionOfItsOverride(t *testing.T) {
	s := newStore(t)
	set(t, s, rampOverride())
	for _, tt := range []struct {
		position split.Position
		isSame   bool
	}{{split.Position{Step: 2}, false}, {split.Position{Step: 2}, true}, {split.Position{Step: 2, Finished: true}, false}} {
		before, revision := s.Active()
		if err := s.SavePosition(rampOf(t, s), tt.position); err != nil {
			t.Fatal(err)
		}
		if after, next := s.Active(); after[0].IsSameVersion(before[0]) != tt.isSame || (next == revision) != tt.isSame {
			t.Errorf("at %+v, the revision went from %d to %d, and the version is the same: %t", tt.position, revision, next, after[0].IsSameVersion(before[0]))
		}
	}
}

func TestAuditShowsTheShareThatARampHadWhenItWasRemoved(t *testing.T) {
	s := newStore(t)
	set(t, s, rampOverride())
	control(t, s, true, split.Course{}, "ann", "")
	remove := func(o Override, _ bool) (Override, error) { return Override{Key: o.Key, Revoked: true}, nil }
	if _, _, err := s.Edit(Edit{Key: rampOverride().Key, Actor: "ann", Change: remove}); err != nil {
		t.Fatal(err)
	}
	entries, err := s.Audit(time.Time{}, 10, "")
	i := slices.IndexFunc(entries, func(e AuditEntry) bool { return e.Action == Revoked })
	if err != nil || i < 0 || entries[i].Before.CurrentSplit().Groups[0].Share != 0 {
		t.Errorf("the audit log is %+v, %v", entries, err)
	}
}
