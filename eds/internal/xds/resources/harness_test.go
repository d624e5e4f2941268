package resources

import (
	"log/slog"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// Short names of what tests use most.
var (
	host      = registrytest.Endpoint
	service   = registrytest.Service
	crowd     = registrytest.LargeService
	settled   = registrytest.Settled
	unsettled = registrytest.Unsettled
)

const (
	hostA = "10.0.0.1:80"
	hostB = "10.0.0.2:80"
	hostC = "10.0.0.3:80"
)

// server is what an EDS server has of this package, with a ledger.
type server struct {
	*Publisher
	cache  *Cache
	ledger *ledger.Ledger
}

// start returns a server of which no client was ever sent anything.
func start(farewell time.Duration) *server {
	return startWithPriors(farewell, 0, slog.New(slog.DiscardHandler))
}

// startWithPriors is like start, but honours the priors of clients for the given time.
func startWithPriors(farewell, priors time.Duration, logger *slog.Logger) *server {
	s := &server{cache: NewCache(until(priors), logger), ledger: ledger.New(100, 100)}
	s.Publisher = NewPublisher(PublisherOptions{Logger: logger, Cache: s.cache, Ledger: s.ledger, DepartureTimeout: farewell})
	return s
}

// until returns the end of a time that begins now.
func until(d time.Duration) func() time.Time {
	end := time.Now().Add(d)
	return func() time.Time { return end }
}

// lines is what a client of a service is sent that has acknowledged nothing.
func (s *server) lines(name string) string {
	p, _ := s.cache.gatherForPoll([]string{name}, "")
	var lines []string
	for _, h := range p.resources[0].forStream(0, false).Endpoints {
		line := h.Addr.String()
		if h.Leaving {
			line += " leaves"
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, ", ")
}
