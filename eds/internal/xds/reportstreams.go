package xds

import (
	"maps"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/draintime"
)

// Envoy chooses an EDS server for each stream by round robin, so its load reports often go to a server at which it does not
// subscribe. But only the server that sends an Envoy its endpoints can tell from its reports that a drain is complete. The
// other servers therefore redirect the reports by ending their stream, and Envoy tries its next server.
const (
	// maxReportRedirects is how often in a row a server redirects an Envoy's reports. It then keeps them, because the
	// Envoy is evidently configured to report here.
	maxReportRedirects = 3

	// reportSearchTime is how long an Envoy's reports may take to reach a server that keeps them.
	reportSearchTime = (maxReportRedirects + 1) * draintime.ReportReconnectDelay

	maxRedirectedEnvoys = 100_000
)

// reportStreams records which Envoys report to this server, and which it has redirected. It is safe for concurrent use.
type reportStreams struct {
	mu        sync.Mutex
	reporting map[ledger.ProcessKey]int // The number of open streams that have delivered a report.
	redirects map[ledger.ProcessKey]redirectCount
	sweptAt   time.Time
}

type redirectCount struct {
	count int
	last  time.Time
}

func (r redirectCount) hasExpired(now time.Time) bool { return now.Sub(r.last) > reportSearchTime }

func newReportStreams() *reportStreams {
	return &reportStreams{
		reporting: make(map[ledger.ProcessKey]int),
		redirects: make(map[ledger.ProcessKey]redirectCount),
	}
}

func (s *reportStreams) add(envoy ledger.ProcessKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reporting[envoy]++
}

func (s *reportStreams) remove(envoy ledger.ProcessKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reporting[envoy]--
	if s.reporting[envoy] == 0 {
		delete(s.reporting, envoy)
	}
}

func (s *reportStreams) has(envoy ledger.ProcessKey) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reporting[envoy] > 0
}

// tryRedirect counts a redirect, and reports whether it is within the limit.
func (s *reportStreams) tryRedirect(envoy ledger.ProcessKey, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.sweptAt) > reportSearchTime {
		s.sweptAt = now
		maps.DeleteFunc(s.redirects, func(_ ledger.ProcessKey, r redirectCount) bool { return r.hasExpired(now) })
	}
	earlier := s.redirects[envoy]
	if earlier.hasExpired(now) {
		earlier.count = 0
	}
	if earlier.count >= maxReportRedirects || len(s.redirects) >= maxRedirectedEnvoys {
		return false
	}
	s.redirects[envoy] = redirectCount{earlier.count + 1, now}
	return true
}

// shouldRedirect reports whether to end the stream now. The first row that matches applies:
//
//	The client                                   Its stream
//	is a gRPC application                        stays, because it would reconnect to the same server
//	has no other ready server to go to           stays
//	subscribes here                              stays
//	has come back after maxReportRedirects       stays, until the Envoy has subscribed here and left again
//	otherwise                                    ends
func (r *loadReporter) shouldRedirect(now time.Time) bool {
	switch {
	case !r.isEnvoy, r.server.opts.CountReportPeers() == 0:
		return false
	case r.server.ledger.HasProcess(r.process):
		r.isKept = false
		return false
	case r.isKept:
		return false
	}
	r.isKept = !r.server.reportStreams.tryRedirect(r.process, now)
	return !r.isKept
}
