package reconcile

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// quietRamp is a ramp of a service whose old version gets requests, but whose new version gets only those in toGroup.
type quietRamp struct {
	*rampFixture
	toGroup    loadstats.Completed
	isReported bool
}

func startQuietRamp(t *testing.T) *quietRamp {
	r := &quietRamp{rampFixture: startRamp(t), isReported: true}
	r.ramps.IsReported = func(string) bool { return r.isReported }
	r.ramps.Completed = func(string, time.Time) map[netip.AddrPort]loadstats.Completed {
		return map[netip.AddrPort]loadstats.Completed{
			netip.MustParseAddrPort("10.0.0.1:80"): {IsInUse: true},
			netip.MustParseAddrPort("10.0.0.2:80"): r.toGroup,
		}
	}
	return r
}

// untestedAfter lets time pass, and returns for how long the ramp is then reported as untested, or 0.
func (r *quietRamp) untestedAfter(d time.Duration) time.Duration {
	for end := time.Now().Add(d); ; time.Sleep(rampInterval) {
		r.ramps.advanceAll(r.snap)
		r.ramps.updateUntested(r.snap, time.Now())
		if !time.Now().Before(end) {
			break
		}
	}
	if since, ok := r.ramps.Untested()["web"]; ok {
		return time.Since(since)
	}
	return 0
}

func TestRampWithoutRequestsIsUntestedButNotPaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startQuietRamp(t)
		if got := r.untestedAfter(4 * time.Second); got != 0 {
			t.Errorf("it is untested after only %s", got)
		}
		if got := r.untestedAfter(time.Hour); got != time.Hour+4*time.Second {
			t.Errorf("it has been untested for %s", got)
		}
		r.after(0, lastStep)
	})
}

func TestUntestedRampIsNoLongerReported(t *testing.T) {
	old := func(r *quietRamp) *registry.Endpoint { return r.snap.Services[0].Endpoints[0] }
	for name, tt := range map[string]struct {
		change func(*quietRamp)
		// For how long the ramp has been untested when the change was made at 10 s, undone at 20 s, and it is now 30 s.
		wantLater time.Duration
	}{
		"after a request":               {func(r *quietRamp) { r.toGroup.IsInUse = true }, 0},
		"while no Envoy reports":        {func(r *quietRamp) { r.isReported = false }, 10 * time.Second},
		"while a server is cut off":     {func(r *quietRamp) { r.alone = true }, 10 * time.Second},
		"while the old version is down": {func(r *quietRamp) { old(r).State = registry.StateDead }, 30 * time.Second},
		"after a rollback": {func(r *quietRamp) {
			if err := r.store.ControlRamp(r.after(0, 0), true, split.Course{}, "ann", ""); err != nil {
				r.Fatal(err)
			}
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startQuietRamp(t)
				if got := r.untestedAfter(10 * time.Second); got != 10*time.Second {
					t.Fatalf("at first, it has been untested for %s", got)
				}
				tt.change(r)
				if got := r.untestedAfter(10 * time.Second); got != 0 {
					t.Errorf("it has been untested for %s", got)
				}
				r.toGroup, r.isReported, r.alone = loadstats.Completed{}, true, false
				old(r).State = registry.StateHealthy
				if got := r.untestedAfter(10 * time.Second); got != tt.wantLater {
					t.Errorf("in the end, it has been untested for %s, want %s", got, tt.wantLater)
				}
			})
		})
	}
}
