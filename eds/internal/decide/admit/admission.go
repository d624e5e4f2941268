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

// refusalsLogged is how many refusals are warnings in a minute: a stranger may send thousands.
const refusalsLogged = 20

// AdmissionOptions configure an Admission.
type AdmissionOptions struct {
	Options                                               // Owners and Proofs are the Admission's own
	ServiceKeys string                                    // file of the keys of services; "": none has one
	RoutePolicy string                                    // file of the hosts that services may claim; "": none
	Files       *reload.Follower                          // of these two
	Known       []*fleet.Member                           // proven before a restart
	Ask         func(context.Context, *fleet.Member) bool // challenges a member
	KeyRemoved  <-chan struct{}                           // receives after a gossip key was removed
	Logger      *slog.Logger
}

// Admission brings together who may have an endpoint: the gate, what is known of the
// members' addresses, and the keys of services.
type Admission struct {
	voucher *challenger.Voucher
	removed <-chan struct{}
	keys    *reload.Value[*keyfile.Services]
	hosts   *reload.Value[*route.HostPolicy]
	changed latest.Signal // receives after one of the two changed
	logger  *slog.Logger
	total   metric.Counts // by cause

	// Owned by the caller of Admit.
	gate   *gate
	rights *route.Rights
	by     *keyfile.Services // that rights were made of
	agreed agreement
	minute time.Time // of the warnings counted in logged
	logged int

	refused atomic.Pointer[map[Cause]int] // how many are now
}

// NewAdmission reads the files. The error is that of one of them.
func NewAdmission(o AdmissionOptions) (*Admission, error) {
	changed := latest.NewSignal()
	keys, err := follow(o.Files, o.ServiceKeys, reload.Source[*keyfile.Services]{
		Read: func() (*keyfile.Services, error) { return keyfile.ReadServices(o.ServiceKeys) }, Entries: entriesOf, Changed: func(*keyfile.Services) { changed.Set() },
	})
	if err != nil {
		return nil, err
	}
	hosts, err := follow(o.Files, o.RoutePolicy, reload.Source[*route.HostPolicy]{
		Read: func() (*route.HostPolicy, error) { return readHostPolicy(o.RoutePolicy) }, Entries: (*route.HostPolicy).Entries, Changed: func(*route.HostPolicy) { changed.Set() },
	})
	if err != nil {
		return nil, err
	}
	a := &Admission{voucher: challenger.New(o.Ask, o.Known), removed: o.KeyRemoved, keys: keys, hosts: hosts, changed: changed, logger: o.Logger, total: newTotal()}
	o.Owners, o.Proofs = func() Owners { return keys.Get() }, a.voucher
	a.gate = newGate(o.Options)
	a.refused.Store(&map[Cause]int{})
	return a, nil
}

// newTotal counts members as they are refused.
func newTotal() metric.Counts {
	causes := make([]string, len(Causes))
	for i, c := range Causes {
		causes[i] = string(c)
	}
	return metric.NewCounts("rollcall_members_refused_total", "Members that were refused an endpoint, by cause.", "cause", causes...)
}

// Run challenges members until ctx ends.
func (a *Admission) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { a.voucher.Run(ctx) })
	wg.Go(func() { a.renew(ctx) })
	wg.Wait()
}

// renew has proofs renewed after a gossip key was removed: a member that is locked out must
// not stay in service, however well its endpoint answers.
func (a *Admission) renew(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.removed:
			a.voucher.Renew()
		}
	}
}

// Admit quarantines those of members that may have no endpoint. One goroutine calls it.
func (a *Admission) Admit(now time.Time, members []*fleet.Member, overrides []override.Override, seen Seen) Result {
	r := a.gate.Admit(members)
	if r.Moved { // those in service are challenged first
		a.voucher.Watch(r.Prove, func() map[uuid.UUID]bool { return seen.Snapshot.InService() })
	}
	a.agreed.reach(&r, overrides, seen)
	a.refused.Store(&r.Refused)
	r.Rights = a.rightsNow()
	for _, n := range r.News {
		a.total.WithLabelValues(string(n.Cause)).Inc()
		a.logger.Log(context.Background(), a.level(now), "member refused", "id", n.Member.ID, "service", n.Member.Service,
			"gossip", n.Member.Gossip, "address", n.Member.Endpoint.Addr, "cause", n.Cause, "reason", n.Member.Quarantine)
	}
	return r
}

// Refuses returns why nobody may register endpoints of a service in this name, whatever others there are; "" if that is allowed. Any
// goroutine may call it.
func (a *Admission) Refuses(service string, by fleet.Registered) string {
	opts := a.gate.opts // never written
	if err := opts.Reserved.Check(service); err != nil {
		return err.Error()
	}
	if _, owned := a.keys.Get().Owned(service); owned && !(by.Named && opts.Sealed) {
		return registeredReason(&fleet.Member{Service: service, Registered: by}, opts.Sealed)
	}
	return ""
}

// Proven receives after challenges had another outcome than before.
func (a *Admission) Proven() <-chan struct{} { return a.voucher.Changed() }

// KeysChanged receives after the keys of services, or the hosts that they may claim, changed.
func (a *Admission) KeysChanged() <-chan struct{} { return a.changed }

// Refused returns how many members are refused now, by cause. Any goroutine may call it;
// none may write to the map.
func (a *Admission) Refused() map[Cause]int { return *a.refused.Load() }

// Metrics say how many members were refused, and how many are.
func (a *Admission) Metrics() []prometheus.Collector {
	return []prometheus.Collector{a.total, metric.Set{Of: []*prometheus.Desc{descRefused}, Read: func(w metric.Writer) {
		now := a.Refused()
		for _, c := range Causes {
			w.Gauge(descRefused, float64(now[c]), string(c))
		}
	}}}
}

var descRefused = prometheus.NewDesc("rollcall_members_refused", "Members that may have no endpoint now, by cause.", []string{"cause"}, nil)

func (a *Admission) level(now time.Time) slog.Level {
	if now.Sub(a.minute) >= time.Minute {
		a.minute, a.logged = now, 0
	}
	if a.logged++; a.logged > refusalsLogged {
		return slog.LevelDebug
	}
	return slog.LevelWarn
}
