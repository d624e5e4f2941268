// Package outlier finds out what the clients of all EDS servers say of endpoints, and whether
// enough of them do. Once a second it makes a verdict about each endpoint of which their reports
// (package loads) say something, and the registry weighs that beside the probes. Clients are
// witnesses, not judges: one success outweighs all failures, one machine proves nothing unless it
// has all clients, or all of a zone, and the registry takes out no more of a service by it than by
// silence. No request reaches an endpoint that is out, so it returns after a time.
package outlier

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

const (
	// onlyFor is how long all clients run on one machine before it is believed alone: after a start of an EDS
	// server, or trouble in the network, others may be about to come back.
	onlyFor = 10 * time.Second

	// othersEvery is between two questions to the other EDS servers while no endpoint is in doubt here.
	othersEvery = 5 * time.Second
)

// Options are what Witnesses learn from.
type Options struct {
	Testimonies func(about loadstats.About) map[string][]loadstats.Testimony
	Snapshot    func() *registry.Snapshot
	Machines    func() []netip.Addr // of this server's clients: all of them, or two

	// Alone reports whether a machine has all clients of this server that are in a zone.
	Alone func(zone fleet.Locality, machine netip.Addr) bool

	// Others asks all other EDS servers what they have heard, of some endpoints in any case. all: each has answered.
	Others func(ctx context.Context, about loadstats.About) (heard []loadstats.Heard, all bool)
}

// Witnesses find out what the clients of all EDS servers say of endpoints, and whether enough of them do.
type Witnesses struct {
	Options
	verdicts atomic.Pointer[map[string][]loadstats.Verdict]
	changed  latest.Signal

	// Owned by Run.
	only  time.Time // since when one machine has all clients
	asked time.Time // when the other servers were
}

// New returns Witnesses that have heard nothing.
func New(opts Options) *Witnesses {
	w := &Witnesses{Options: opts, changed: latest.NewSignal()}
	w.verdicts.Store(new(map[string][]loadstats.Verdict))
	return w
}

// Said returns what clients say of endpoints, by service. It does not change, and is another one after Changed.
func (w *Witnesses) Said() map[string][]loadstats.Verdict { return *w.verdicts.Load() }

// Changed receives after clients have said something new.
func (w *Witnesses) Changed() <-chan struct{} { return w.changed }

// Heard is what the clients of this server say, of these endpoints in any case.
func (w *Witnesses) Heard(about loadstats.About) loadstats.Heard {
	return loadstats.Heard{Said: w.Testimonies(w.doubted(about)), Machines: w.Machines()}
}

// doubted returns these endpoints and those that are in doubt at this server.
func (w *Witnesses) doubted(about loadstats.About) loadstats.About {
	all := make(loadstats.About)
	maps.Copy(all, about)
	for _, s := range w.Snapshot().Services {
		for _, d := range s.Doubts {
			all[s.Name] = append(slices.Clip(all[s.Name]), d.Addr)
		}
	}
	return all
}

// Run looks at each report until ctx ends.
func (w *Witnesses) Run(ctx context.Context) {
	tick := time.NewTicker(loadstats.Interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			w.look(ctx, time.Now())
		}
	}
}

// look brings together what the clients of all servers say. The other servers are asked each time while some
// endpoint is in doubt.
func (w *Witnesses) look(ctx context.Context, now time.Time) {
	heard, all := []loadstats.Heard{w.Heard(nil)}, false
	about := w.doubted(heard[0].Sent().About())
	if len(about) > 0 || now.Sub(w.asked) >= othersEvery {
		var others []loadstats.Heard
		others, all = w.Others(ctx, about)
		heard, w.asked = append(heard, others...), now
	}
	said, machines := make(map[string][]loadstats.Testimony), []netip.Addr(nil)
	for _, h := range heard {
		machines = append(machines, h.Machines...)
		for service, list := range h.Said {
			said[service] = slices.Concat(said[service], list)
		}
	}
	w.weigh(said, w.alone(machines, all, now))
}

// alone returns the machine that has had all clients of all servers for a while; the zero value if there are more.
func (w *Witnesses) alone(machines []netip.Addr, all bool, now time.Time) netip.Addr {
	if !all || len(machines) == 0 || slices.ContainsFunc(machines, func(m netip.Addr) bool { return m != machines[0] }) {
		w.only = time.Time{}
		return netip.Addr{}
	}
	if w.only.IsZero() {
		w.only = now
	}
	if now.Sub(w.only) < onlyFor {
		return netip.Addr{}
	}
	return machines[0]
}

// weigh makes verdicts of what was said. A single machine is believed if it has all clients, or all of the zone.
func (w *Witnesses) weigh(said map[string][]loadstats.Testimony, only netip.Addr) {
	verdicts := make(map[string][]loadstats.Verdict, len(said))
	for service, list := range said {
		all := loadstats.Weigh(list)
		for i := range all {
			switch v := &all[i]; {
			case !v.Fails || v.Firm:
			case v.Zone == (fleet.Locality{}):
				v.Firm = only.IsValid() && v.From == only
			default:
				v.Firm = w.Alone(v.Zone, v.From)
			}
		}
		verdicts[service] = all
	}
	if !maps.EqualFunc(verdicts, w.Said(), slices.Equal) {
		w.verdicts.Store(&verdicts)
		w.changed.Set()
	}
}
