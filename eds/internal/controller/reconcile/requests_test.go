package reconcile

import (
	"maps"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

// These error rates have a special meaning: no request finishes.
const (
	hangs                  = -1
	hangsForPatientCallers = -2 // The requests stay in flight.
)

// sendRequests gives each endpoint in errorRates perSecond requests from now on. The map may be changed later.
func (r *rampFixture) sendRequests(seed uint64, perSecond float64, errorRates map[string]float64) {
	random, last := rand.New(rand.NewPCG(seed, 0)), time.Now()
	totals := make(map[netip.AddrPort]loadstats.Completed)
	r.ramps.Completed = func(_ string, now time.Time) map[netip.AddrPort]loadstats.Completed {
		for interval := time.Duration(float64(time.Second) / perSecond); now.Sub(last) >= interval; last = last.Add(interval) {
			for _, ep := range r.snap.Services[0].Endpoints {
				rate, getsRequests := errorRates[ep.Addr.String()]
				n := totals[ep.Addr]
				if getsRequests {
					n.Issued++
				}
				if rate == hangsForPatientCallers {
					n.Active++
				}
				if getsRequests && rate >= 0 {
					n.Total.Done++
				}
				if random.Float64() < rate {
					n.Total.Failed++
				}
				totals[ep.Addr] = n
			}
		}
		return maps.Clone(totals)
	}
}

const oldAddr, canaryAddr = "10.0.0.1:80", "10.0.0.2:80"

func TestRampIsJudgedByItsRequests(t *testing.T) {
	for name, tt := range map[string]struct {
		rates      map[string]float64
		after      time.Duration
		wantStep   int
		wantReason string
	}{
		"a dead canary":             {map[string]float64{oldAddr: 0, canaryAddr: 1}, 14 * time.Second, split.RolledBack, "requests failed (other endpoints: 0 of"},
		"a warm-up":                 {map[string]float64{oldAddr: 0, canaryAddr: 1}, 11 * time.Second, 0, ""},
		"a canary that hangs":       {map[string]float64{oldAddr: 0, canaryAddr: hangs}, 14 * time.Second, split.RolledBack, canaryAddr + " hangs"},
		"worse, but within 5%":      {map[string]float64{oldAddr: 0, canaryAddr: 0.03}, 10 * time.Minute, lastStep, ""},
		"a broken URL in both":      {map[string]float64{oldAddr: 0.2, canaryAddr: 0.2}, 119 * time.Second, 1, ""},
		"the limit decides at 100%": {map[string]float64{oldAddr: 0.2, canaryAddr: 0.2}, 125 * time.Second, split.RolledBack, "(other endpoints: 0 of 0)"},
		"no other gets requests":    {map[string]float64{canaryAddr: 0.2}, 20 * time.Second, split.RolledBack, "(other endpoints: 0 of 0)"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startRamp(t)
				r.sendRequests(1, 50, tt.rates)
				if ramp := r.after(tt.after, tt.wantStep); tt.wantReason != "" && !strings.Contains(ramp.Rollback.Reason, tt.wantReason) {
					t.Errorf("it was rolled back for %q, want %q", ramp.Rollback.Reason, tt.wantReason)
				}
			})
		})
	}
}

func TestChanceRollsBackNoQuietRampWithABrokenURL(t *testing.T) {
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			r := startRamp(t)
			r.sendRequests(seed, 1.5, map[string]float64{oldAddr: 0.5, canaryAddr: 0.5})
			r.after(59*time.Second, 0)
		})
	}
}

func TestRampIsRolledBackSoonAfterALateFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, rates := startRamp(t), map[string]float64{oldAddr: 0, canaryAddr: 0}
		r.sendRequests(1, 2, rates)
		r.after(time.Hour, lastStep)
		rates[canaryAddr] = 1
		r.after(5*time.Second, split.RolledBack)
	})
}

func TestRampIsRolledBackIfOneOfSeveralCanariesHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRamp(t)
		web := registrytest.Service("web", oldAddr, canaryAddr, "10.0.0.3:80")
		web.Endpoints[1].Tags, web.Endpoints[2].Tags = map[string]string{"version": "2"}, map[string]string{"version": "2"}
		r.snap = registrytest.Settled(web)
		r.sendRequests(1, 2, map[string]float64{oldAddr: 0, canaryAddr: 0, "10.0.0.3:80": hangs})
		r.after(14*time.Second, split.RolledBack)
	})
}

func TestRampIsRolledBackIfAllItsCanariesHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRamp(t)
		rates := map[string]float64{oldAddr: 0}
		web := registrytest.Service("web", oldAddr, canaryAddr, "10.0.0.3:80", "10.0.0.4:80")
		for _, ep := range web.Endpoints[1:] {
			ep.Tags = map[string]string{"version": "2"}
			rates[ep.Addr.String()] = hangsForPatientCallers
		}
		r.snap = registrytest.Settled(web)
		r.sendRequests(1, 2, rates)
		r.after(15*time.Second, split.RolledBack)
	})
}

func TestRampTakesNoStepWhileItsGroupLooksWorse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, rates := startRamp(t), map[string]float64{oldAddr: 0, canaryAddr: 0}
		r.sendRequests(1, 0.2, rates)
		r.after(52*time.Second, 0)
		rates[canaryAddr] = 1
		r.after(5*time.Second, 0)
		rates[canaryAddr] = 0
		r.after(30*time.Second, 0)
		r.after(30*time.Second, 1)
		r.after(10*time.Second, 1) // The schedule has reached the next step, but this one has not had its time.
		r.after(time.Minute, lastStep)
	})
}

func TestRampKeepsItsScheduleAfterALateAcknowledgement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRamp(t)
		r.behind = true
		r.after(65*time.Second, 0)
		r.behind = false
		r.after(54*time.Second, 1)
		r.after(2*time.Second, lastStep)
	})
}
