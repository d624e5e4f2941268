// Package certreports stores problems with the certificates that Envoys present to their callers. Those certificates
// never pass through an EDS server, so `rollcall envoy run` reports each problem, and repeats the report while the
// problem lasts. A report that is not repeated expires.
package certreports

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const (
	reportTTL        = 3*client.CertificatesEvery + 5*time.Second
	maxEnvoys        = 1000
	maxEnvoysPerAddr = 20  // Limits the Envoys at one address.
	maxTextLen       = 400 // In bytes.
)

// ErrFull is returned when there is no room for the report of another Envoy.
var ErrFull = errors.New("too many Envoys are reporting certificate problems")

// Problem is a certificate problem of one Envoy.
type Problem struct {
	Envoy
	client.CertificateProblem
	Since time.Time
}

// Envoy identifies the sender of a report.
type Envoy struct {
	From           netip.Addr
	Node, Listener string
}

type report struct {
	problems   []Problem
	receivedAt time.Time
}

// Table contains the latest report of each Envoy. The zero value is ready to use, and it is safe for concurrent use.
type Table struct {
	mu      sync.Mutex
	reports map[Envoy]report
}

// Put replaces an Envoy's report. A report without problems removes it.
func (t *Table) Put(now time.Time, from netip.Addr, r client.CertificateReport) error {
	if len(r.Problems) > client.MaxCertificateProblems {
		return fmt.Errorf("there are %d problems: want up to %d", len(r.Problems), client.MaxCertificateProblems)
	}
	e := Envoy{from, sanitize.Clip(r.Node, maxTextLen), sanitize.Clip(r.Listener, maxTextLen)}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expire(now)
	before, known := t.reports[e]
	if len(r.Problems) == 0 {
		delete(t.reports, e)
		return nil
	}
	if !known && (len(t.reports) >= maxEnvoys || t.countByAddr(from) >= maxEnvoysPerAddr) {
		return fmt.Errorf("%w: at most %d, %d of them at one address", ErrFull, maxEnvoys, maxEnvoysPerAddr)
	}
	next := report{receivedAt: now}
	for _, reported := range r.Problems {
		p := Problem{
			e, client.CertificateProblem{
				Name: sanitize.Clip(reported.Name, maxTextLen),
				Text: sanitize.Clip(reported.Text, maxTextLen),
			}, now,
		}
		if i := slices.IndexFunc(before.problems, func(was Problem) bool { return was.Name == p.Name }); i >= 0 {
			p.Since = before.problems[i].Since
		}
		next.problems = append(next.problems, p)
	}
	if t.reports == nil {
		t.reports = make(map[Envoy]report)
	}
	t.reports[e] = next
	return nil
}

// countByAddr returns the number of Envoys that report from an address. The caller must hold mu.
func (t *Table) countByAddr(from netip.Addr) (n int) {
	for e := range t.reports {
		if fleet.Party(e.From) == fleet.Party(from) {
			n++
		}
	}
	return n
}

// expire removes the reports that have not been repeated within reportTTL. The caller must hold mu.
func (t *Table) expire(now time.Time) {
	maps.DeleteFunc(t.reports, func(_ Envoy, r report) bool { return now.Sub(r.receivedAt) > reportTTL })
}

// Problems returns all current problems, sorted by Envoy.
func (t *Table) Problems(now time.Time) (all []Problem) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expire(now)
	for _, e := range slices.SortedFunc(maps.Keys(t.reports), func(a, b Envoy) int {
		return cmp.Or(a.From.Compare(b.From), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Listener, b.Listener))
	}) {
		all = append(all, t.reports[e].problems...)
	}
	return all
}
