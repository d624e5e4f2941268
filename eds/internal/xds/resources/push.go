package resources

import (
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// Push holds the content of one response.
type Push struct {
	// The cache's push sequence number when the content was collected.
	seq       uint64
	resources []*resource // The current resources at that time.
	// Converts an assignment to the variant that the client receives.
	view func(*assignment.Assignment) *assignment.Assignment
	// The client's endpoints, for each service with a part subscription.
	parts       map[string]ledger.Part
	Version     string // Version is derived only from Assignments.
	Assignments []*assignment.Assignment
}

// setAssignments picks an assignment from each resource, converts it to the client's variant, and seals the push. The
// caller must not hold Cache.mu.
func (p *Push) setAssignments(pick func(*resource) *assignment.Assignment) {
	p.Assignments = make([]*assignment.Assignment, len(p.resources))
	for i, r := range p.resources {
		p.Assignments[i] = p.view(pick(r))
	}
	p.seal()
}

// AddDeparted adds, as unhealthy, the recently removed endpoints that a REST client still has. ackedSeq returns the
// push up to which the client has acknowledged a name.
func (p *Push) AddDeparted(ackedSeq func(name string) uint64, now time.Time) {
	p.setAssignments(func(r *resource) *assignment.Assignment { return r.forPoller(ackedSeq(r.Name), now) })
}

// seal sorts the assignments by name, encodes them if necessary, and sets the version.
func (p *Push) seal() {
	slices.SortFunc(p.Assignments, func(a, b *assignment.Assignment) int { return strings.Compare(a.Name, b.Name) })
	p.Version = assignment.CombinedVersion(p.Assignments)
}

// Err returns the first error from encoding the assignments.
func (p Push) Err() error {
	for _, a := range p.Assignments {
		if err := a.Encode(); err != nil {
			return err
		}
	}
	return nil
}

// Response describes p for the ledger, as a response with the given nonce.
func (p Push) Response(nonce string) ledger.Response {
	s := ledger.Response{
		Nonce:   nonce,
		Version: p.Version,
		Seq:     p.seq,
		Items:   make([]ledger.Item, len(p.Assignments)),
	}
	for i, a := range p.Assignments {
		s.Items[i] = ledger.Item{Name: a.Name, Version: a.Version(), Part: p.parts[a.Name]}
	}
	return s
}
