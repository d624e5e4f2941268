// Package outlier does outlier detection across the fleet, based on the load reports that clients send to all EDS
// servers (see package loadstats). Once per second it produces a verdict on each endpoint that the reports mention.
// Package decide passes the verdicts to the registry, which weighs them alongside the probes.
//
// Clients are only trusted within limits. One successful request outweighs all failures. Reports from a single machine
// prove nothing, unless it runs all clients of the fleet or of a zone. The registry ejects no larger share of a service
// than it would remove for timeouts. An ejected endpoint gets no requests that could clear it, so it returns after a
// delay.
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
	// soleMachineDelay is how long all clients must have been on one machine before that machine's reports are enough.
	// After a restart of an EDS server or a network problem, other clients may be about to reconnect.
	onlyFor = 10 * time.Second

	// idlePollInterval is how often the other EDS servers are queried while this server suspects no endpoint.
	othersEvery = 5 * time.Second
)

// Options holds the data sources of a Detector.
type Options struct {
	Testimonies func(about loadstats.About) map[string][]loadstats.Testimony
	Snapshot    func() *registry.Snapshot
	// Returns the machines of this server's clients. Two are enough if there are more.
	Machines func() []netip.Addr

	// IsSoleMachine reports whether machine runs all of this server's clients in the zone.
	Alone func(zone fleet.Locality, machine netip.Addr) bool

	// QueryPeers fetches the reports of all other EDS servers, which must cover at least the given endpoints. all
	// reports whether every server answered.
	Others func(ctx context.Context, about loadstats.About) (heard []loadstats.Heard, all bool)
}

// Detector combines what the clients of all EDS servers report about endpoints, and decides whether enough of them
// agree.
type Witnesses struct {
	Options
	verdicts atomic.Pointer[map[string][]loadstats.Verdict]
	changed  latest.Signal

	// The following fields are owned by Run.
	only  time.Time // Since when all clients have been on one machine. Zero if they are not.
	asked time.Time // When the other servers were last queried.
}

// New returns a Detector with no verdicts.
func New(opts Options) *Witnesses {
	w := &Witnesses{Options: opts, changed: latest.NewSignal()}
	w.verdicts.Store(new(map[string][]loadstats.Verdict))
	return w
}

// Verdicts returns the current verdicts by service. The map is never modified. It is replaced before Changed is
// signalled.
func (w *Witnesses) Said() map[string][]loadstats.Verdict { return *w.verdicts.Load() }

// Changed is signalled after the verdicts have changed.
func (w *Witnesses) Changed() <-chan struct{} { return w.changed }

// LocalReports returns what this server's clients report, covering at least the given endpoints.
func (w *Witnesses) Heard(about loadstats.About) loadstats.Heard {
	return loadstats.Heard{Said: w.Testimonies(w.doubted(about)), Machines: w.Machines()}
}

// withOutliers returns the given endpoints plus this server's current outliers.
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

// Run updates the verdicts once per reporting interval until ctx is done.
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

// update merges the reports of all servers' clients into new verdicts. While any endpoint is suspected, it queries the
// other servers every time.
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

// soleMachine returns the machine that has run all clients of all servers for at least soleMachineDelay, or the zero
// value if there is none.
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

// updateVerdicts turns the reports into verdicts. A single machine's reports are enough if it runs all clients of the
// fleet or of the zone.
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
