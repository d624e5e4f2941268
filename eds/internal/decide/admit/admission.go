package admit

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rollcall-fleet/rollcall/eds/internal/decide/challenger"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/auth/keyfile"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
	"github.com/rollcall-fleet/rollcall/internal/util/metric"
)

// maxWarningsPerMinute limits how many rejections are logged as warnings, because an attacker could cause thousands.
const maxWarningsPerMinute = 20

// AdmissionOptions configure an Admission.
type AdmissionOptions struct {
	Options // NewAdmission sets Owners and Proofs itself.
	// Path of the file of service keys. If it is empty, no service has a key.
	ServiceKeys string
	// Path of the file that lists the host names that services may claim. May be empty.
	RoutePolicy string
	Files       *reload.Watcher                           // Reloads ServiceKeys and RoutePolicy when they change.
	Known       []*fleet.Member                           // Members whose addresses were proven before a restart.
	Challenge   func(context.Context, *fleet.Member) bool // Challenges a member, and reports whether it answered.
	KeyRemoved  <-chan struct{}                           // Signalled after a gossip key has been removed.
	Logger      *slog.Logger
}

// Admission decides which members may have an endpoint, and quarantines the others by setting the reason in a copy's
// Quarantine field. It combines the gate, which makes the decision, with its inputs:
//   - The challenges, by which members prove that they are at the addresses that they claim.
//   - The service keys, with which the members of a protected service must sign their metadata.
//   - The route policy, which lists the host names that each service may claim.
type Admission struct {
	challenger *challenger.Challenger
	keyRemoved <-chan struct{}
	keys       *reload.Value[*keyfile.Services]
	hosts      *reload.Value[*route.HostPolicy]
	changed    latest.Signal // Signalled after keys or hosts has changed.
	logger     *slog.Logger
	total      metric.Counts // Counts rejections by cause.

	// The following fields are owned by the goroutine that calls Admit.
	gate             *gate
	routePermissions *route.Permissions
	permissionKeys   *keyfile.Services // The service keys from which routePermissions was built.
	projects         projectResolver
	protocols        protocolResolver
	logWindowStart   time.Time // Start of the minute for which logged counts warnings.
	logged           int

	refused atomic.Pointer[map[Cause]int] // Number of currently rejected members, by cause.
}

// NewAdmission returns an Admission. It fails if the service keys or the route policy cannot be read.
func NewAdmission(o AdmissionOptions) (*Admission, error) {
	changed := latest.NewSignal()
	keys, err := watchFile(o.Files, o.ServiceKeys, reload.Source[*keyfile.Services]{
		Read:    func() (*keyfile.Services, error) { return keyfile.ReadServices(o.ServiceKeys) },
		Entries: serviceKeyEntries, OnChange: func(*keyfile.Services) { changed.Set() },
	})
	if err != nil {
		return nil, err
	}
	hosts, err := watchFile(o.Files, o.RoutePolicy, reload.Source[*route.HostPolicy]{
		Read:    func() (*route.HostPolicy, error) { return readHostPolicy(o.RoutePolicy) },
		Entries: (*route.HostPolicy).Entries, OnChange: func(*route.HostPolicy) { changed.Set() },
	})
	if err != nil {
		return nil, err
	}
	a := &Admission{
		challenger: challenger.New(o.Challenge, o.Known),
		keyRemoved: o.KeyRemoved,
		keys:       keys,
		hosts:      hosts,
		changed:    changed,
		logger:     o.Logger,
		total:      newRefusalCounter(),
	}
	o.Owners = func() Owners { return keys.Get() }
	o.Proofs = a.challenger
	a.gate = newGate(o.Options)
	a.refused.Store(&map[Cause]int{})
	return a, nil
}

// newRefusalCounter returns the metric that counts rejected members.
func newRefusalCounter() metric.Counts {
	causes := make([]string, len(Causes))
	for i, c := range Causes {
		causes[i] = string(c)
	}
	return metric.NewCounts("rollcall_members_refused_total",
		"Rejections of a member's endpoint, by cause.", "cause", causes...)
}

// RoutePolicy returns the hosts that each service may claim, or nil if there is no policy. It is safe for concurrent use.
func (a *Admission) RoutePolicy() map[string][]string { return a.hosts.Get().Hosts() }

// Run challenges members until ctx is done.
func (a *Admission) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { a.challenger.Run(ctx) })
	wg.Go(func() { a.renewOnKeyRemoval(ctx) })
	wg.Wait()
}

// renewOnKeyRemoval challenges all members again whenever a gossip key is removed. A member that is now locked out must
// not stay in service, even if its endpoint is healthy.
func (a *Admission) renewOnKeyRemoval(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.keyRemoved:
			a.challenger.Renew()
		}
	}
}

// Admit quarantines the members that may not have an endpoint. They must be sorted by ID, without duplicates. It must
// only be called from one goroutine.
func (a *Admission) Admit(
	now time.Time,
	members []*fleet.Member,
	overrides []override.Override,
	observed Observations,
) Result {
	r := a.gate.Admit(members)
	if r.ToProveChanged { // Members that are in service keep their proofs.
		a.challenger.Watch(r.ToProve, func() map[uuid.UUID]bool { return observed.Snapshot.InService() })
	}
	a.projects.apply(&r, observed.Projects)
	a.protocols.apply(&r, overrides, observed)
	a.refused.Store(&r.Refused)
	r.Rights = a.currentPermissions()
	for _, refusal := range r.NewRefusals {
		a.total.WithLabelValues(string(refusal.Cause)).Inc()
		a.logger.Log(context.Background(), a.nextRefusalLogLevel(now),
			"member refused", "id", refusal.Member.ID, "service", refusal.Member.Service,
			"gossip", refusal.Member.Gossip, "address", refusal.Member.Endpoint.Addr,
			"cause", refusal.Cause, "reason", refusal.Member.Quarantine)
	}
	return r
}

// RefusalReason explains why the registrar, which registers endpoints over HTTP or as an agent, may not register any
// endpoint of the service. It returns "" if it may. It does not consider the limits on services and endpoints. It is
// safe for concurrent use.
func (a *Admission) RefusalReason(service string, registrar fleet.Registered) string {
	opts := a.gate.opts // The options never change, so reading them is safe.
	if err := opts.Reserved.Check(service); err != nil {
		return err.Error()
	}
	_, requiresKey := a.keys.Get().KeysFor(service)
	serverVouches := registrar.Named && opts.ServersSign
	if requiresKey && !serverVouches {
		return registeredReason(&fleet.Member{Service: service, Registered: registrar}, opts.ServersSign)
	}
	return ""
}

// ProofsChanged is signalled after a challenge has changed a member's state.
func (a *Admission) ProofsChanged() <-chan struct{} { return a.challenger.Changed() }

// KeysChanged is signalled after the service keys or the route policy have changed.
func (a *Admission) KeysChanged() <-chan struct{} { return a.changed }

// Refused returns the number of currently rejected members, by cause. It is safe for concurrent use. The caller must
// not modify the map.
func (a *Admission) Refused() map[Cause]int { return *a.refused.Load() }

// Metrics returns collectors for the total and the current number of rejected members.
func (a *Admission) Metrics() []prometheus.Collector {
	return []prometheus.Collector{a.total,
		metric.Set{Descs: []*prometheus.Desc{descRefused}, Read: func(w metric.Writer) {
			refused := a.Refused()
			for _, c := range Causes {
				w.Gauge(descRefused, float64(refused[c]), string(c))
			}
		}}}
}

var descRefused = prometheus.NewDesc("rollcall_members_refused",
	"Members whose endpoint is currently rejected, by cause.", []string{"cause"}, nil)

// nextRefusalLogLevel counts one rejection, and returns the level at which to log it.
func (a *Admission) nextRefusalLogLevel(now time.Time) slog.Level {
	if now.Sub(a.logWindowStart) >= time.Minute {
		a.logWindowStart = now
		a.logged = 0
	}
	a.logged++
	if a.logged > maxWarningsPerMinute {
		return slog.LevelDebug
	}
	return slog.LevelWarn
}
