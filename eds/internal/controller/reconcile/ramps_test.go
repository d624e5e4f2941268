package reconcile

import (
	"context"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

// rampFixture is an EDS server with a ramp of "web": version 2 gets 5 %, 25 % and all, a minute each.
type rampFixture struct {
	*testing.T
	db     *bbolt.DB
	ramps  *Ramps
	store  *override.Store
	snap   *registry.Snapshot
	behind bool // one of two clients
	alone  bool // no other EDS server answers
	nack   *ledger.NACK
	client string // that refuses an update
	failed uint64 // of the last 100 requests to version 2
	ended  loadstats.Completed
	log    strings.Builder
}

func startRamp(t *testing.T) *rampFixture {
	db := databasetest.New(t)
	store, err := override.NewStore(db, override.Options{})
	if err != nil {
		t.Fatal(err)
	}
	web := registrytest.Service("web", "10.0.0.1:80", "10.0.0.2:80")
	web.Endpoints[1].Tags = map[string]string{"version": "2"}
	r := &rampFixture{T: t, client: "edge-1", db: db, store: store, snap: registrytest.Settled(web)}
	_, _, err = store.Edit(override.Edit{Key: override.Key{Service: "web", Endpoint: override.SplitKey}, Change: func(o override.Override, _ bool) (override.Override, error) {
		o.Split = &split.Split{Tag: "version", Groups: []split.Group{{Value: "2", Share: split.Whole}, {Rest: true}}, Ramp: &split.Ramp{
			Steps: []split.Step{{Share: 5_000, For: time.Minute}, {Share: 25_000, For: time.Minute}, {Share: split.Whole}}, AbortOn: split.AbortConditions(), MaxErrors: split.DefaultMaxErrors,
		}}
		return o, nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	r.ramps = NewRamps(RampsOptions{
		Overrides: store,
		Rollout: func(string) ledger.Rollout {
			if r.behind {
				return ledger.Rollout{NumAcked: 1, Total: 2}
			}
			return ledger.Rollout{NumAcked: 2, Total: 2}
		},
		Clients: func(known uint64) ([]ledger.Client, uint64) {
			if r.nack == nil {
				return nil, known
			}
			return []ledger.Client{{Node: r.client, Services: []ledger.Progress{{Name: "web", Sent: "2", Acked: "1"}}, NACK: r.nack}}, 1
		},
		Completed: func(string, time.Time) map[netip.AddrPort]loadstats.Completed {
			r.ended = loadstats.Completed{Recent: loadstats.Requests{Done: 100, Failed: r.failed}, Total: r.ended.Total.Plus(loadstats.Requests{Done: 100, Failed: r.failed})}
			return map[netip.AddrPort]loadstats.Completed{netip.MustParseAddrPort("10.0.0.1:80"): {Recent: loadstats.Requests{Done: 100}, Total: loadstats.Requests{Done: r.ended.Total.Done}}, netip.MustParseAddrPort("10.0.0.2:80"): r.ended}
		},
		IsReported:     func(string) bool { return true },
		PeersReachable: func() bool { return !r.alone }, Logger: slog.New(slog.NewTextHandler(&r.log, nil)),
	})
	return r
}

// withDead is "web" after the endpoint of version 2 has died.
func (r *rampFixture) withDead() registry.Service {
	web := registrytest.Service("web", "10.0.0.1:80", "10.0.0.2:80")
	web.Endpoints[1].Tags, web.Endpoints[1].State, web.Endpoints[1].Since, web.Endpoints[1].Served = map[string]string{"version": "2"}, registry.StateDead, time.Now(), false
	return web
}

// after lets time pass, and fails the test unless the ramp is at this step then.
func (r *rampFixture) after(d time.Duration, step int) override.Ramp {
	r.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); r.ramps.advanceAll(r.snap) {
		time.Sleep(rampInterval)
	}
	ramp, _ := r.store.Ramp("web")
	if ramp.Position.Step != step {
		r.Fatalf("after %s it is at step %d, want %d: %+v", ramp.Elapsed, ramp.Position.Step, step, ramp.Course)
	}
	return ramp
}

func TestRampTakesItsStepsOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRamp(t)
		r.after(59*time.Second, 0)
		r.after(2*time.Second, 1)
		r.after(58*time.Second, 1)
		r.after(2*time.Second, 2)
	})
}

func TestRestartedServerContinuesARampAtItsStoredStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRamp(t)
		r.after(121*time.Second, lastStep)
		r.ramps = NewRamps(r.ramps.RampsOptions)
		r.after(rampInterval, lastStep)
	})
}

func TestRampPausesForAllWhereClientsOrServersAreMissing(t *testing.T) {
	for name, tt := range map[string]struct {
		missing  func(*rampFixture)
		patience time.Duration
	}{
		"clients": {func(r *rampFixture) { r.behind = true }, split.ClientAckTimeout},
		"endpoints": {func(r *rampFixture) {
			r.snap.Knowledge = registry.Conditions{Settled: true, Isolated: true}.Knowledge()
		}, split.PeerTimeout},
		"servers": {func(r *rampFixture) { r.alone = true }, split.PeerTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startRamp(t)
				tt.missing(r)
				if ramp := r.after(time.Minute+tt.patience-time.Second, 0); ramp.Course.Paused {
					t.Error("it is paused too early")
				}
				if ramp := r.after(2*time.Second, 0); !ramp.Course.Paused || ramp.CourseChange.Reason == "" {
					t.Errorf("it is not paused: %+v", ramp.CourseChange)
				}
				r.behind, r.alone = false, false
				r.after(10*time.Minute, 0)
			})
		})
	}
}

// What stopped a ramp is forgotten after a month, and an EDS server may join after that.
func TestARampThatWasStoppedStaysSo(t *testing.T) {
	for name, tt := range map[string]struct {
		back bool
		want split.Share
	}{"paused": {false, 25_000}, "taken back": {true, 0}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startRamp(t)
				ramp := r.after(61*time.Second, 1)
				if err := r.store.ControlRamp(ramp, tt.back, split.Course{Step: 1, At: ramp.Elapsed, Paused: true}, "ann", "errors"); err != nil {
					t.Fatal(err)
				}
				for range 40 {
					time.Sleep(24 * time.Hour)
					r.ramps.advanceAll(r.snap)
					if err := r.store.Expire(); err != nil {
						t.Fatal(err)
					}
				}
				list, _ := r.store.Active()
				if s := list[0].Split; s.Ramp != nil || s.Groups[0].Share != tt.want || list[0].Reason != "errors" {
					t.Errorf("after 40 days it is %s, %+v, for %q", s, s.Ramp, list[0].Reason)
				}
			})
		})
	}
}

func TestRampIsTakenBackForWhatItNames(t *testing.T) {
	for name, trouble := range map[string]func(*rampFixture){
		"endpoint 10.0.0.2:80 is dead": func(r *rampFixture) {
			r.snap = registrytest.Settled(r.withDead())
		},
		"the guard keeps endpoints in service": func(r *rampFixture) {
			web := registrytest.Service("web", "10.0.0.1:80")
			web.Guard = &registry.Guard{Held: 1}
			r.snap = registrytest.Settled(web)
		},
		`client "edge-1" rejected an update`: func(r *rampFixture) { r.nack = &ledger.NACK{At: time.Now()} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startRamp(t)
				r.after(61*time.Second, 1)
				trouble(r)
				if ramp := r.after(time.Second, split.RolledBack); ramp.Rollback == nil || ramp.Rollback.Reason != name {
					t.Errorf("it was taken back for %+v", ramp.Rollback)
				}
				r.snap, r.nack, r.failed = registrytest.Settled(registrytest.Service("web", "10.0.0.1:80")), nil, 0
				r.after(time.Hour, split.RolledBack)
			})
		})
	}
}

func TestRampIsNotRolledBackForTroubleThatItDidNotCause(t *testing.T) {
	canaryIs := func(state string, age time.Duration) func(*rampFixture) {
		return func(r *rampFixture) {
			canary := r.snap.Services[0].Endpoints[1]
			canary.State, canary.Since = state, time.Now().Add(-age)
		}
	}
	const noNACK, recent, old = -1, 0, time.Hour
	clientHas := func(nackAge time.Duration, progress ledger.Progress) func(*rampFixture) {
		return func(r *rampFixture) {
			var nack *ledger.NACK
			if nackAge != noNACK {
				nack = &ledger.NACK{At: time.Now().Add(-nackAge)}
			}
			r.ramps.Clients = func(uint64) ([]ledger.Client, uint64) {
				return []ledger.Client{{Node: "edge-1", Services: []ledger.Progress{progress}, NACK: nack}}, 1
			}
		}
	}
	unacked := ledger.Progress{Name: "web", Sent: "2", Acked: "1"}
	for name, trouble := range map[string]func(*rampFixture){
		"an endpoint was dead before the ramp":     canaryIs(registry.StateDead, time.Hour),
		"an endpoint has just started":             canaryIs(registry.StateHealthy, 0),
		"an endpoint has recovered, and is damped": canaryIs(registry.StateDamped, 0),
		"a client is only slow":                    clientHas(noNACK, unacked),
		"a client rejected an update before":       clientHas(old, unacked),
		"a client rejects another service":         clientHas(recent, ledger.Progress{Name: "shop", Sent: "2", Acked: "1"}),
		"a client has accepted this service":       clientHas(recent, ledger.Progress{Name: "web", Sent: "2", Acked: "2"}),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startRamp(t)
				r.after(time.Second, 0)
				trouble(r)
				if ramp := r.after(time.Second, 0); ramp.Position.Waiting != (split.Waiting{}) {
					t.Errorf("it waits to roll back: %+v", ramp.Position)
				}
			})
		})
	}
}

func TestRampIsTakenBackAsSoonAsAnEndpointDies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRamp(t)
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		running.Go(func() { r.ramps.Run(ctx) })
		r.ramps.Update(r.snap)
		time.Sleep(time.Second + rampInterval/2)
		r.ramps.Update(registrytest.Settled(r.withDead()))
		synctest.Wait()
		if ramp, _ := r.store.Ramp("web"); ramp.Position.Step != split.RolledBack {
			t.Errorf("it waits at step %d", ramp.Position.Step)
		}
	})
}

func TestRampIsTakenBackEvenIfTheDiskFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRamp(t)
		r.after(61*time.Second, 1)
		_ = r.db.Close()
		r.nack = &ledger.NACK{At: time.Now()}
		if ramp := r.after(time.Second, split.RolledBack); ramp.Rollback == nil || len(r.store.DrainOutbox()) == 0 {
			t.Errorf("the other EDS servers receive nothing of it: %+v", ramp.Rollback)
		}
		if list, _ := r.store.Active(); list[0].Step != split.RolledBack {
			t.Errorf("%+v is in force", list)
		}
	})
}

func TestRampThatCannotBeStoppedIsLoggedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRamp(t)
		r.client = strings.Repeat("\x01", 256) // the reason is longer than an override may have
		r.nack = &ledger.NACK{At: time.Now().Add(time.Second)}
		r.after(30*time.Second, split.RolledBack)
		if lines := strings.Count(r.log.String(), "\n"); lines != 2 { // that the group has no requests, and that others do not know
			t.Errorf("%d lines are logged:\n%.2000s", lines, r.log.String())
		}
	})
}
