package status

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

const (
	together = time.Minute      // between endpoints that go at once
	fresh    = 10 * time.Minute // a loss is a problem for so long, and a note from then on
	noted    = time.Hour
)

// Memory knows who was in service a minute ago. It is fed with Snapshots, and has no clock; one goroutine owns it.
type Memory struct {
	last *registry.Snapshot // that could be believed
	seen Losses
}

// NewMemory returns a Memory that knows what services had lost before a restart. It owns past, which may be nil.
func NewMemory(past map[string]*Loss) Memory { return Memory{seen: Losses{Of: past}} }

// Losses are what services have lost without an order, while nothing has taken its place.
type Losses struct {
	Began time.Time        // of the Memory: what went before is unknown
	Of    map[string]*Loss // by service; neither it nor a Loss ever changes
}

// Loss is what a service has lost at once.
type Loss struct {
	Since  time.Time        `json:"Since"`  // when the first endpoint went
	Before int              `json:"Before"` // in service until then, without those in Out
	Gone   []netip.AddrPort `json:"Gone"`   // that have not returned
	Out    []netip.AddrPort `json:"Out"`    // that were taken out since, and count again once they are back
	Part   bool             `json:"Part"`   // a third or more went within a minute
}

// Departed returns the endpoints that s has lost and that it no longer shows, while nothing has taken their place.
func (l Losses) Departed(s *registry.Service, now time.Time) (list []*registry.Endpoint) {
	lost := l.Of[s.Name]
	if lost == nil || now.Sub(lost.Since) > noted {
		return nil
	}
	for _, addr := range lost.Gone {
		if e := find(s.Departed, addr); e != nil && len(s.At(addr)) == 0 {
			list = append(list, e)
		}
	}
	return list
}

// See compares snap with the one before, and returns what is lost now.
func (m *Memory) See(now time.Time, snap *registry.Snapshot) Losses {
	if !snap.Ready() || snap.Isolated {
		return m.seen
	}
	lost := maps.Clone(m.seen.Of) // who reads the one before goes on
	if m.last == nil {
		m.last, m.seen.Began = new(registry.Snapshot), now
		maps.DeleteFunc(lost, func(service string, _ *Loss) bool { _, known := snap.Find(service); return !known })
	}
	registry.ForEachChange(m.last.Services, snap.Services, func(was, is *registry.Service) {
		switch {
		case is == nil:
			delete(lost, was.Name)
		default:
			before := lost[is.Name]
			known := before != nil
			if !known {
				before = new(Loss)
			}
			if l, some := before.next(now, known, working(was), is); some {
				if lost == nil {
					lost = make(map[string]*Loss)
				}
				lost[is.Name] = &l
			} else {
				delete(lost, is.Name)
			}
		}
	})
	m.last, m.seen.Of = snap, lost
	return m.seen
}

// next returns l after endpoints that were in service have gone, or others have come; false once nothing is missing.
func (l Loss) next(now time.Time, known bool, were []*registry.Endpoint, is *registry.Service) (Loss, bool) {
	serve := working(is)
	var ordered []netip.AddrPort
	serves := func(addr netip.AddrPort) bool { return find(serve, addr) != nil }
	gone := slices.DeleteFunc(slices.Clone(l.Gone), serves)
	out := slices.DeleteFunc(slices.Clone(l.Out), serves)
	l.Before += len(l.Out) - len(out)
	first := true
	slicediff.Shared(were, serve, func(a, b *registry.Endpoint) int { return a.Addr.Compare(b.Addr) }, func(e, still *registry.Endpoint) {
		switch {
		case still != nil:
		case askedOut(is, e):
			ordered = append(ordered, e.Addr)
		default:
			if age := now.Sub(l.Since); first && (!known || age > fresh || age > together && !l.Part) {
				l, gone, out = Loss{Since: now, Before: len(were)}, nil, nil
			}
			first, known, gone = false, true, append(gone, e.Addr)
		}
	})
	l.Gone, l.Out, l.Before = gone, append(out, ordered...), l.Before-len(ordered)
	missing := min(l.Before-len(serve), len(gone))
	l.Part = l.Part || !first && 3*missing >= l.Before
	return l, known && missing > 0
}

// working returns the endpoints of a service that are in service and answer, by address; s may be nil.
func working(s *registry.Service) (list []*registry.Endpoint) {
	if s == nil {
		return nil
	}
	for e := range s.EachServed() {
		if !e.IsDown() {
			list = append(list, e)
		}
	}
	return list
}

func find(sorted []*registry.Endpoint, addr netip.AddrPort) *registry.Endpoint {
	i, found := slices.BinarySearchFunc(sorted, addr, func(e *registry.Endpoint, addr netip.AddrPort) int { return e.Addr.Compare(addr) })
	if !found {
		return nil
	}
	return sorted[i]
}

// askedOut reports whether e, which was in service, is out since an operator or its own process wants that, or another process
// has its address.
func askedOut(s *registry.Service, e *registry.Endpoint) bool {
	if is := s.FindCurrent(e); is != nil {
		return !is.IsDown() || withheld(s, is)
	}
	return e.Source == registry.Manual || len(s.At(e.Addr)) > 0
}
