package reconcile

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

const lastStep = 2

// decide sets the Snapshot to one in which "web" has the ramp at its current step, and a healthy endpoint for each of the
// versions. It returns the service, so that the caller can change its endpoints.
func (r *rampFixture) decide(versions ...string) *registry.Service {
	ramp, _ := r.store.Ramp("web")
	ramp.Split = ramp.CurrentSplit()
	web := registry.Service{Name: "web", Split: &registry.Split{Override: &ramp.Override, Served: make([]int, 2)}}
	for i, version := range versions {
		ep := registrytest.Endpoint(netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 1, byte(i + 1)}), 80).String())
		ep.Tags = map[string]string{"version": version}
		group := ramp.Split.GroupOf(version)
		if ep.Served = ramp.Split.Groups[group].Share > 0; ep.Served {
			web.Split.Served[group]++
		}
		web.Endpoints = append(web.Endpoints, ep)
	}
	r.snap = registrytest.Settled(web)
	return r.snap.Services[0]
}

func crash(ep *registry.Endpoint) {
	ep.State, ep.Since, ep.Served = registry.StateDead, time.Now(), false
}

func TestCrashRollsARampBackOnlyToAHealthyEndpoint(t *testing.T) {
	for name, tt := range map[string]struct {
		changeOld func(*registry.Service)
		want      int
	}{
		"still runs":    {func(*registry.Service) {}, split.RolledBack},
		"was stopped":   {func(s *registry.Service) { s.Endpoints = s.Endpoints[1:] }, lastStep},
		"has crashed":   {func(s *registry.Service) { crash(s.Endpoints[0]) }, lastStep},
		"is drained":    {func(s *registry.Service) { s.Endpoints[0].Override = &override.Override{State: override.Drain} }, lastStep},
		"is not pinned": {func(s *registry.Service) { s.Mode = override.Pin }, lastStep},
		"is only guarded": {func(s *registry.Service) {
			s.Endpoints[0].State, s.Endpoints[0].Served = registry.StateSilent, true
		}, lastStep},
	} {
		t.Run("the old version "+name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startRamp(t)
				r.after(121*time.Second, lastStep)
				web := r.decide("1", "2", "2")
				crash(web.Endpoints[2])
				tt.changeOld(web)
				ramp := r.after(time.Second, tt.want)
				if isWaiting := ramp.Position.Waiting.Reason == "endpoint 10.0.1.3:80 is dead"; isWaiting != (tt.want == lastStep) {
					t.Errorf("the position is %+v", ramp.Position)
				}
			})
		})
	}
}

func TestRampRollsBackOnlyToAListedAddressThatItCanRelyOn(t *testing.T) {
	for name, tt := range map[string]struct {
		step           int
		expires, probe bool
		registered     string // The version of the endpoint that has registered the address too.
		rollsBack      bool
	}{
		"an old server that has a share":     {step: 1, rollsBack: true},
		"an old server that has no share":    {step: lastStep},
		"an old server that is probed":       {step: lastStep, probe: true, rollsBack: true},
		"a maintenance page":                 {step: 1, expires: true},
		"a temporary standby that is probed": {step: lastStep, expires: true, probe: true},
		"a copy of the old version":          {step: lastStep, expires: true, registered: "1", rollsBack: true},
		"a copy of the new version":          {step: 1, registered: "2"},
	} {
		for _, mode := range []override.Mode{override.Pin, override.Merge} {
			t.Run(fmt.Sprint(mode, " of ", name), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := startRamp(t)
					r.after(time.Duration(tt.step)*time.Minute+time.Second, tt.step)
					web := r.decide("", "2")
					web.Mode, web.List = mode, &override.Override{Mode: mode}
					if tt.expires {
						web.List.Until = time.Now().Add(time.Hour)
					}
					crash(web.Endpoints[1])
					listed := web.Endpoints[0]
					listed.Source, listed.Probe, listed.Served = registry.Manual, tt.probe, true
					if tt.registered != "" {
						member := registrytest.Endpoint(listed.Addr.String())
						member.Tags, member.Served = map[string]string{"version": tt.registered}, false
						web.Endpoints = slices.Insert(web.Endpoints, 1, member)
					} else if !tt.probe {
						listed.State = registry.StateUnprobed
					}
					want := tt.step
					if tt.rollsBack {
						want = split.RolledBack
					}
					if pos := r.after(time.Second, want).Position; (pos.Waiting.Reason == "") != tt.rollsBack {
						t.Errorf("the position is %+v", pos)
					}
				})
			})
		}
	}
}

func TestRampTakesNoStepWhileItWaitsToRollBack(t *testing.T) {
	for name, tt := range map[string]struct {
		resolve func(*rampFixture)
		want    int
	}{
		"the endpoint recovers":   {func(r *rampFixture) { r.decide("2", "2") }, 1},
		"the old version returns": {func(r *rampFixture) { crash(r.decide("1", "2", "2").Endpoints[2]) }, split.RolledBack},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startRamp(t)
				r.after(time.Second, 0)
				crash(r.decide("2", "2").Endpoints[1])
				if ramp := r.after(90*time.Second, 0); ramp.Position.Waiting.At > 2*time.Second || ramp.Course.Paused {
					t.Errorf("the position is %+v, want a wait since the crash", ramp.Position)
				}
				tt.resolve(r)
				if ramp := r.after(time.Second, tt.want); ramp.Position.Waiting != (split.Waiting{}) {
					t.Errorf("it still waits: %+v", ramp.Position)
				}
			})
		})
	}
}

func TestRampFinishesAfterTenUninterruptedMinutesAlone(t *testing.T) {
	for name, interrupt := range map[string]func(*rampFixture){
		"the old version reboots":         func(r *rampFixture) { r.decide("1", "2") },
		"another server does not respond": func(r *rampFixture) { r.alone = true },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startRamp(t)
				r.decide("1", "2")
				r.after(121*time.Second, lastStep)
				r.decide("2")
				r.after(split.FinishAfter-time.Second, lastStep)
				interrupt(r)
				r.after(time.Second, lastStep)
				r.alone = false
				r.decide("2")
				if r.after(split.FinishAfter-time.Second, lastStep).Finished {
					t.Fatal("it has finished too early")
				}
				if ramp := r.after(2*time.Second, lastStep); !ramp.Finished || !ramp.HasFinishRecord() {
					t.Fatalf("it has not finished for all servers: %+v", ramp)
				}
				// The next release's first endpoint must not become the target of a rollback.
				crash(r.decide("3", "2", "2").Endpoints[2])
				r.after(time.Second, lastStep)
			})
		})
	}
}

func TestRampFinishesAtOnceWhenTheNextReleaseJoinsItsGroup(t *testing.T) {
	for name, tt := range map[string]struct {
		then     func(*rampFixture)
		finishes bool
	}{
		"the next release":             {func(r *rampFixture) { r.decide("3", "2") }, true},
		"the old version":              {func(r *rampFixture) { r.decide("1", "2") }, false},
		"both of them":                 {func(r *rampFixture) { r.decide("3", "1", "2") }, false},
		"a listed address":             {func(r *rampFixture) { r.decide("", "2").Endpoints[0].Source = registry.Manual }, false},
		"a release during a partition": {func(r *rampFixture) { r.alone = true; r.decide("3", "2") }, false},
		"a release beside the old version": {func(r *rampFixture) {
			r.decide("1", "2")
			r.after(time.Second, lastStep)
			r.decide("3", "2")
		}, false},
		"the old version after this server's restart": {func(r *rampFixture) {
			r.ramps = NewRamps(r.ramps.RampsOptions)
			r.after(time.Second, lastStep)
			r.decide("1", "2")
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startRamp(t)
				r.decide("1", "2")
				r.after(121*time.Second, lastStep)
				r.decide("2")
				r.after(time.Minute, lastStep)
				tt.then(r)
				if ramp := r.after(time.Second, lastStep); ramp.Finished != tt.finishes || ramp.HasFinishRecord() != tt.finishes {
					t.Errorf("the position is %+v, want finished: %t", ramp.Position, tt.finishes)
				}
			})
		})
	}
}

func TestRampThatEndsBelowTheWholeDoesNotFinishByAnEarlierStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRamp(t)
		ramp, _ := r.store.Ramp("web")
		_, _, err := r.store.Edit(override.Edit{Key: ramp.Key, Change: func(o override.Override, _ bool) (override.Override, error) {
			steps := []split.Step{{Share: split.Whole, For: split.FinishAfter + time.Minute}, {Share: split.Whole / 2}}
			o.Split = (&split.Split{Tag: "version", Groups: o.Split.Groups, Ramp: &split.Ramp{Steps: steps}}).AtStep(1)
			return o, nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		r.decide("2") // This Snapshot is not replaced after the step, as if the registry were slow.
		if r.after(split.FinishAfter+time.Minute+time.Second, 1).Finished {
			t.Error("the ramp has finished, so its last share has no effect")
		}
	})
}

func TestPauseDoesNotKeepARampFromFinishing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRamp(t)
		r.after(121*time.Second, lastStep)
		r.decide("2")
		// The second pause stands for a server that has not heard of the finish.
		for _, wait := range []time.Duration{split.FinishAfter + time.Second, time.Second} {
			r.control(false, split.Course{Step: lastStep, Paused: true})
			if ramp := r.after(wait, lastStep); !ramp.Finished || !ramp.HasFinishRecord() {
				t.Fatalf("after %s, it has not finished for all servers: %+v", wait, ramp)
			}
		}
	})
}

// control steers the ramp as the operator ann.
func (r *rampFixture) control(rollBack bool, c split.Course) {
	r.Helper()
	ramp, _ := r.store.Ramp("web")
	c.At = ramp.Elapsed
	if err := r.store.ControlRamp(ramp, rollBack, c, "ann", "errors"); err != nil {
		r.Fatal(err)
	}
}

// A split that is rewritten would differ from its file, and a fixed share of 100% would keep the next release out.
func TestRefreshChangesNeitherADeclaredRampNorOneAtItsLastStep(t *testing.T) {
	for name, tt := range map[string]struct {
		owner string
		steer func(*rampFixture)
		want  int
	}{
		"finished": {"", func(r *rampFixture) {
			r.after(121*time.Second, lastStep)
			r.decide("2")
			r.after(11*time.Minute, lastStep)
		}, lastStep},
		"advanced by hand":          {"", func(r *rampFixture) { r.control(false, split.Course{Step: 1}); r.after(61*time.Second, lastStep) }, lastStep},
		"paused at its end":         {"", func(r *rampFixture) { r.control(false, split.Course{Step: lastStep, Paused: true}) }, lastStep},
		"declared, and paused":      {"git", func(r *rampFixture) { r.control(false, split.Course{Step: 1, Paused: true}) }, 1},
		"declared, and rolled back": {"git", func(r *rampFixture) { r.control(true, split.Course{}) }, split.RolledBack},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startRamp(t)
				ramp, _ := r.store.Ramp("web")
				keep := func(o override.Override, _ bool) (override.Override, error) { return o, nil }
				_, _, err := r.store.Edit(override.Edit{Key: ramp.Key, Actor: "git", SetOwner: tt.owner != "", Change: keep})
				if err != nil {
					t.Fatal(err)
				}
				tt.steer(r)
				before := r.after(time.Second, tt.want)
				if before.IsDeclared() != (tt.owner != "") {
					t.Fatalf("the ramp is %+v", before.Override)
				}
				audit, _ := r.store.Audit(time.Time{}, 100, "")
				for range 50 {
					time.Sleep(24 * time.Hour)
					r.after(rampInterval, tt.want)
					if err := r.store.Expire(); err != nil {
						t.Fatal(err)
					}
				}
				after := r.after(time.Second, tt.want)
				was, is := cmp.Or(before.Rollback, before.CourseChange), cmp.Or(after.Rollback, after.CourseChange)
				if !after.IsSameVersion(before.Override) || is == nil || !is.Since.Equal(was.Since) || after.NeedsRefresh(time.Now()) {
					t.Errorf("after 50 days, the ramp is %+v with the record %+v, want it unchanged", after.Override, is)
				}
				if now, _ := r.store.Audit(time.Time{}, 100, ""); len(now) != len(audit) {
					t.Errorf("the audit log has grown from %d to %d entries", len(audit), len(now))
				}
			})
		})
	}
}
