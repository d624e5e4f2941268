package presence

import (
	"context"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// This file keeps the open absences. All of its functions except judgeAll require that the caller holds Tracker.mu.

func (a *absence) process() ledger.EnvoyProcess {
	return ledger.EnvoyProcess{ClientKey: a.ClientKey, Process: a.Process}
}

func deathOf(d observed.DeadEnvoy) *absence {
	return &absence{
		ClientKey: d.ClientKey, Process: d.Process, Host: d.Host, Heard: d.Since, Since: d.Since,
		cause: died, supervision: d.Supervision,
	}
}

func (a *absence) deadEnvoy() observed.DeadEnvoy {
	return observed.DeadEnvoy{
		EnvoyProcess: a.process(), Host: a.Host, Since: a.Since, Supervision: a.supervision, Confirmed: a.verdict == dead,
	}
}

// absences iterates over the cut-off clients and the deaths.
func (t *Tracker) absences() iter.Seq[*absence] {
	return func(yield func(*absence) bool) {
		for _, records := range []map[ledger.EnvoyProcess]*absence{t.cutOff, t.deaths} {
			for _, a := range records {
				if !yield(a) {
					return
				}
			}
		}
	}
}

// addCutOff adds a client that has vanished here or at another server, unless it is accounted for. That check keeps two
// servers from passing an obsolete record back and forth.
func (t *Tracker) addCutOff(v ledger.Vanished, now time.Time) {
	// Merging with an empty record sorts the services and limits their number.
	a := &absence{Vanished: v.Merge(ledger.Vanished{})}
	// Without their monotonic readings, the times compare in the same way on every server.
	a.Heard, a.Since, a.Reported = v.Heard.UTC(), v.Since.UTC(), v.Reported.UTC()
	known := t.cutOff[a.process()]
	isNews := known == nil || a.Since.After(known.Since) || a.Reported.After(known.Reported)
	if !isNews || judge(a, t.gather(a, nil), now) == accountedFor {
		return
	}
	t.unsaved = true
	if known != nil {
		known.Vanished, known.returnedAt = known.Merge(a.Vanished), time.Time{}
		return
	}
	if len(t.cutOff) >= ledger.MaxVanished {
		least := slices.MinFunc(slices.Collect(maps.Values(t.cutOff)), compareImportance)
		if compareImportance(a, least) <= 0 {
			return
		}
		delete(t.cutOff, least.process())
	}
	t.cutOff[a.process()] = a
}

// addCutOffUntil is like addCutOff, for an Envoy of a crashed server. Drains wait for it until failoverEnd.
func (t *Tracker) addCutOffUntil(v ledger.Vanished, failoverEnd, now time.Time) {
	t.addCutOff(v, now)
	if a := t.cutOff[ledger.EnvoyProcess{ClientKey: v.ClientKey, Process: v.Process}]; a != nil {
		a.failoverEnd = failoverEnd
	}
}

// compareImportance ranks Envoys above other clients, and then newer records above older ones. Other clients are cheap
// to fake, and only cause notes in the status.
func compareImportance(a, b *absence) int {
	switch isEnvoy := a.Kind == ledger.KindEnvoy; {
	case isEnvoy == (b.Kind == ledger.KindEnvoy):
		return a.Since.Compare(b.Since)
	case isEnvoy:
		return 1
	}
	return -1
}

// addDeath adds or replaces a death, if there is room.
func (t *Tracker) addDeath(a *absence) {
	if t.deaths[a.process()] != nil || len(t.deaths) < ledger.MaxDeaths {
		t.deaths[a.process()] = a
	}
}

// adoptDeaths adds the deaths that another server has confirmed, unless they are accounted for.
func (t *Tracker) adoptDeaths(deaths []observed.DeadEnvoy, now time.Time) {
	for _, d := range deaths[:min(len(deaths), ledger.MaxDeaths)] {
		if !d.Confirmed || t.deaths[d.EnvoyProcess] != nil {
			continue
		}
		a := deathOf(d)
		a.age = reconnectTime
		e := t.gather(a, nil)
		e.isExcused = t.isExcused(d)
		if judge(a, e, now) != accountedFor {
			t.addDeath(a)
		}
	}
}

// isExcused reports whether an operator has declared a dead Envoy gone for good.
func (t *Tracker) isExcused(d observed.DeadEnvoy) bool {
	return t.opts.Dismissed().Covers(string(finding.KindEnvoyFailing), "", d.Name(), d.Since) || t.opts.HasDeparted(d.Addr, d.Since)
}

// judgeAll brings all verdicts up to date. allAnswered is true if every running server has just answered.
func (t *Tracker) judgeAll(allAnswered bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	for a := range t.absences() {
		e := t.gather(a, nil)
		e.isComplete = allAnswered && a.age > 0 // The others were not asked about a record that arrived meanwhile.
		if a.cause == died {
			if a.verdict != dead { // The name of a finding must not change.
				a.supervision = e.supervision
			}
			e.isExcused = t.isExcused(a.deadEnvoy())
		}
		if a.returnedAt.IsZero() && e.isBack(a) {
			a.returnedAt = now
		}
		t.setVerdict(a, judge(a, e, now))
	}
	for _, s := range t.servers {
		t.judgeStranded(s, now)
	}
}

// setVerdict records and logs a verdict, and drops an absence that is accounted for.
func (t *Tracker) setVerdict(a *absence, next verdict) {
	if next == a.verdict {
		return
	}
	log := t.opts.Logger.With("node", a.Node, "address", a.Addr)
	switch {
	case next == cutOff:
		level := slog.LevelInfo
		if a.Kind == ledger.KindEnvoy {
			level = slog.LevelWarn
		}
		log.Log(context.Background(), level, "client stopped responding and has not reconnected to any EDS server", "kind", a.Kind)
	case next == dead:
		log.Warn("envoy has died and has not been replaced")
	case a.verdict == cutOff:
		log.Info("client that was cut off has reconnected, exited or expired")
	case a.verdict == dead:
		log.Info("envoy is no longer reported as dead")
	}
	a.verdict, t.unsaved = next, true
	switch {
	case next != accountedFor:
	case a.cause == died:
		delete(t.deaths, a.process())
	default:
		delete(t.cutOff, a.process())
	}
}
