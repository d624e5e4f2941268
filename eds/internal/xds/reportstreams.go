package xds

import (
	"context"
	"maps"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
	"github.com/rollcall-fleet/rollcall/internal/util/draintime"
)

// Envoy chooses an EDS server for each stream by round robin, so its load reports often go to a server at which it does not
// subscribe. But only the server that sends an Envoy its endpoints can tell from its reports that a drain is complete. The
// other servers therefore redirect the reports, and Envoy tries its next server.
const (
	// maxReportRedirects is how often in a row a server redirects an Envoy's reports by each redirectMethod. It then keeps
	// them, because the Envoy is evidently configured to report here.
	maxReportRedirects = 3

	// subscriptionDelay is how long after its report stream the subscription of a starting Envoy may arrive.
	subscriptionDelay = 100 * time.Millisecond

	// reportSearchTime is how long an Envoy's reports may take to reach a server that keeps them.
	reportSearchTime = (maxReportRedirects + 1) * draintime.ReportReconnectDelay

	maxRedirectedEnvoys = 100_000
)

// redirectMethod is a way to make an Envoy send its reports to the next server. Each is counted separately, because an
// Envoy that is slow to subscribe can use up its refusals within a second, and the wrong server would then keep it.
type redirectMethod int

const (
	// byRefusing answers a new stream with errReportElsewhere. An Envoy with a retry policy goes on at once.
	byRefusing redirectMethod = iota
	// byEnding closes a stream that has had a response. Envoy goes on after draintime.ReportReconnectDelay.
	byEnding
)

var errReportElsewhere = status.Error(codes.Unavailable, "this Envoy does not subscribe at this EDS server")

// reportStreams records which Envoys report to this server, and which it has redirected. It is safe for concurrent use.
type reportStreams struct {
	mu        sync.Mutex
	reporting map[ledger.ProcessKey]int // The number of open streams that have delivered a report.
	redirects map[redirectKey]redirectCount
	sweptAt   time.Time
}

type redirectKey struct {
	envoy  ledger.ProcessKey
	method redirectMethod
}

type redirectCount struct {
	count int
	last  time.Time
}

func (r redirectCount) hasExpired(now time.Time) bool { return now.Sub(r.last) > reportSearchTime }

func newReportStreams() *reportStreams {
	return &reportStreams{
		reporting: make(map[ledger.ProcessKey]int),
		redirects: make(map[redirectKey]redirectCount),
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
func (s *reportStreams) tryRedirect(envoy ledger.ProcessKey, method redirectMethod, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.sweptAt) > reportSearchTime {
		s.sweptAt = now
		maps.DeleteFunc(s.redirects, func(_ redirectKey, r redirectCount) bool { return r.hasExpired(now) })
	}
	key := redirectKey{envoy, method}
	earlier := s.redirects[key]
	if earlier.hasExpired(now) {
		earlier.count = 0
	}
	if earlier.count >= maxReportRedirects || len(s.redirects) >= maxRedirectedEnvoys {
		return false
	}
	s.redirects[key] = redirectCount{earlier.count + 1, now}
	return true
}

// shouldRefuse reports whether to refuse a new stream. It must be called before any response is sent, because Envoy
// retries only a stream that has had none.
func (r *loadReporter) shouldRefuse(ctx context.Context) bool {
	hasRetryPolicy := len(metadata.ValueFromIncomingContext(ctx, envoyconfig.RetriesReportsHeader)) > 0
	// An Envoy before 1.37 would retry without its first message, for which the next server would wait forever.
	canRetry := hasRetryPolicy && r.counting == loadstats.ByEndpoint
	if !canRetry || r.server.opts.CountReportPeers() == 0 || r.server.ledger.HasProcess(r.process) {
		return false
	}
	if backoff.Sleep(ctx, subscriptionDelay) != nil || r.server.ledger.HasProcess(r.process) {
		return false
	}
	return r.server.reportStreams.tryRedirect(r.process, byRefusing, time.Now())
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
	r.isKept = !r.server.reportStreams.tryRedirect(r.process, byEnding, now)
	return !r.isKept
}
