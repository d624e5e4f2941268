// Package outcomes adds up what the callers of each service got, as `rollcall envoy run` reports it, and decides whether
// too many get errors or no answer. Latency is shown but never judged, and nothing here affects traffic.
//
// Time is divided into intervals of 10 seconds. Reports are added to the open interval. When it closes, each service is
// judged by its last minute (window.go) and by its last 15 minutes (lasting.go), and the result is kept in a Record.
//
// Every EDS server receives every Envoy's reports, so each has the figures of the whole fleet. They must never be added
// across servers. A service takes a limited amount of memory, however many Envoys report on it.
package outcomes

import (
	"maps"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Options provide the dependencies of a Tracker.
type Options struct {
	Snapshot func() *registry.Snapshot // Returns the latest Snapshot.
	// MaxFailed is the share of server errors that makes a service a problem. Unless it is positive, server errors are
	// never a problem.
	MaxFailed float64
	// Save is called with all records, by service, whenever one has changed. It must not block.
	Save func(map[string]Record)
}

// Tracker holds the recent requests of each service that has had callers. It is safe for concurrent use.
type Tracker struct {
	opts Options

	mu              sync.Mutex // Guards the fields below.
	services        map[string]*service
	saved           map[string]Record // The last argument of Options.Save. The map is replaced, never modified.
	closedIntervals int               // How many intervals have closed since the server started.
}

// service is what a Tracker knows about the requests to one service.
type service struct {
	recentIntervals              // The last minute and the open interval, summed over all Envoys.
	suspects        suspects     // The last minute of each Envoy that leaves requests unanswered.
	history         errorHistory // The last 15 minutes, in which to find errors that are too rare for one minute.
	total           counts       // All closed intervals since the server started.
	record          Record       // The conclusions, which are saved.

	hadTotalOutage bool     // Whether history includes a total outage that was reported as a problem.
	holdIntervals  int      // How many intervals have closed since requests began to wait for an endpoint.
	pin            pinState // The service's pin when the last interval closed.
	hasLeftPage    bool     // Whether a maintenance page ended in the last closed interval.
}

func newService(record Record) *service { return &service{record: record, suspects: make(suspects)} }

// New returns a Tracker that continues from the records that were saved before a restart.
func New(now time.Time, saved map[string]Record, opts Options) *Tracker {
	t := &Tracker{opts: opts, services: make(map[string]*service), saved: saved}
	for name, record := range saved {
		t.services[name] = newService(record.restored(now))
	}
	return t
}

// Add counts one report of the named Envoy. It ignores the services that the fleet does not have, and TCP services, because
// Envoy counts each of their connections as a request that never gets a response.
func (t *Tracker) Add(envoy string, reported map[string]client.OutcomeCounts) {
	snap := t.opts.Snapshot()
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, c := range reported {
		if svc, known := snap.Find(name); !known || fleet.IsTCP(svc.Protocol) {
			continue
		}
		s := t.services[name]
		if s == nil {
			s = newService(Record{})
			t.services[name] = s
		}
		s.open.addReport(envoy, countsOf(c))
		s.suspects.addReport(envoy, countsOf(c))
	}
}

// CloseInterval must be called every client.EnvoyReportEvery. It judges each service, and returns the figures of those
// that had traffic since the last call.
func (t *Tracker) CloseInterval(now time.Time) map[string]client.Callers {
	t.mu.Lock()
	defer t.mu.Unlock()
	snap := t.opts.Snapshot()
	t.dropServices(snap)
	t.closedIntervals++
	figures := make(map[string]client.Callers)
	records := make(map[string]Record, len(t.saved))
	for name, s := range t.services {
		if s.open.counts != (counts{}) {
			figures[name] = s.open.view()
		}
		svc, _ := snap.Find(name)
		s.startNextInterval(now, &svc)
		s.updateRecord(now, t.closedIntervals, t.opts.MaxFailed)
		if s.record != (Record{}) {
			records[name] = s.record
		}
	}
	if !maps.Equal(records, t.saved) {
		t.saved = records
		t.opts.Save(records)
	}
	return figures
}

// startNextInterval closes the open interval, and adds it to the service's totals and history. svc is the service as the
// latest Snapshot has it.
func (s *service) startNextInterval(now time.Time, svc *registry.Service) {
	s.total.add(s.open.counts)
	s.trackPin(now, svc)
	s.history.addInterval(s.open.judged().counts)
	s.closeInterval()
	s.suspects.closeInterval()
	s.markFailedHold(svc)
}

// markFailedHold counts the intervals of a hold as failing if the hold has ended without an endpoint. During a hold, Envoy lets
// requests wait for the service's next endpoint. If none comes, they all fail in one interval, which would look like a short
// burst of errors and delay the problem.
func (s *service) markFailedHold(svc *registry.Service) {
	if svc.RequestHold.IsActive() {
		s.holdIntervals++
		return
	}
	if s.holdIntervals == 0 {
		return
	}
	if served, _ := svc.Count(); served == 0 {
		held := s.window().latest(min(s.holdIntervals+1, windowIntervals)) // The hold ended in the latest interval.
		for i := range held {
			held[i].hadFailedHold = held[i].responses == 0
		}
	}
	s.holdIntervals = 0
}

// updateRecord decides whether the service has a problem. intervals is how many have closed since the server started.
func (s *service) updateRecord(now time.Time, intervals int, maxFailed float64) {
	// When a total outage ends, its errors are cleared from the history. If they stayed, the service's usual few errors would
	// keep the problem open for ever, and a short restart would raise it again.
	if s.hadTotalOutage && !s.history.isMostlyFailing() {
		clear(s.history[:])
		s.hadTotalOutage = false
		s.record.LastingShare = 0
	}
	s.record.LastingShare = s.history.judge(s.record.LastingShare, intervals, maxFailed)
	s.record = s.record.judge(now, s.window().judged(), &s.history, s.suspects, intervals, maxFailed)
	if !s.record.FailingSince.IsZero() && s.history.isTotalOutage() {
		s.hadTotalOutage = true
	}
}

// dropServices forgets the services that no longer exist, and those whose statistics Envoy mixes with those of another
// service (see findAmbiguousNames). The caller must hold mu.
func (t *Tracker) dropServices(snap *registry.Snapshot) {
	ambiguous := findAmbiguousNames(snap)
	maps.DeleteFunc(t.services, func(name string, _ *service) bool {
		_, known := snap.Find(name)
		isGone := !known && snap.Knowledge.MayDenyExistence()
		return isGone || ambiguous[name]
	})
}

// LastMinute returns what the callers of a service got, or nil if no request was reported.
func (t *Tracker) LastMinute(name string) *client.Callers {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.services[name]
	if s == nil {
		return nil
	}
	if callers := s.window().sum().view(); callers.Requests > 0 {
		return &callers
	}
	return nil
}

// LastMinuteOfAll is like LastMinute, for all services together. It merges their histograms, because percentiles cannot
// be added up.
func (t *Tracker) LastMinuteOfAll() *client.Callers {
	t.mu.Lock()
	defer t.mu.Unlock()
	var total counts
	for _, s := range t.services {
		total.add(s.window().sum())
	}
	if callers := total.view(); callers.Requests > 0 {
		return &callers
	}
	return nil
}
