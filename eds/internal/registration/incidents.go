package registration

import (
	"cmp"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/limit/logthrottle"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const (
	incidentRetention = 10 * time.Minute
	// These limit each kind of incident, so that one machine cannot hide those of the others.
	maxIncidents           = 1000
	maxIncidentsPerMachine = 20
	maxReasonBytes         = 300
)

// Incidents remembers the registrations that went wrong in a way that their application may not report: requests that
// were rejected, and services that were replaced while they were running. `rollcall status` lists them. It is safe for
// concurrent use.
type Incidents struct {
	logger *slog.Logger
	logged *logthrottle.Lines

	mu       sync.Mutex
	rejected map[incidentKey]observed.RejectedRegistration
	replaced map[incidentKey]observed.ReplacedService
}

type incidentKey struct {
	machine netip.Addr
	service string
}

func (k incidentKey) compare(o incidentKey) int {
	return cmp.Or(strings.Compare(k.service, o.service), k.machine.Compare(o.machine))
}

// NewIncidents returns an empty Incidents.
func NewIncidents(logger *slog.Logger) *Incidents {
	return &Incidents{
		logger:   logger,
		logged:   logthrottle.NewLines(logthrottle.Window),
		rejected: make(map[incidentKey]observed.RejectedRegistration),
		replaced: make(map[incidentKey]observed.ReplacedService),
	}
}

// RecordRejection records that a machine's request to register a service was rejected, and logs it at most once a
// minute. The reason must not contain secrets.
func (in *Incidents) RecordRejection(service string, machine netip.Addr, reason string) {
	now := time.Now()
	service = sanitize.Clip(service, fleet.MaxServiceName)
	reason = sanitize.Clip(reason, maxReasonBytes)
	key := incidentKey{machine, service}
	in.mu.Lock()
	in.forgetOld(now)
	fits := hasRoom(in.rejected, key)
	if fits {
		in.rejected[key] = observed.RejectedRegistration{
			Service: service,
			Sender:  machine,
			Reason:  reason,
			Since:   cmp.Or(in.rejected[key].Since, now),
			Last:    now,
		}
	}
	in.mu.Unlock()
	line := machine.String() // The rejections beyond a machine's limit share one line.
	if fits {
		line += " " + service
	}
	if in.logged.Allow(line, now) {
		in.logger.Warn("registration rejected", "service", service, "sender", machine, "reason", reason)
	}
}

// RecordSuccess forgets the incidents of a service on a machine, because the machine has now registered it. It also
// forgets a rejection whose service is unknown.
func (in *Incidents) RecordSuccess(service string, machine netip.Addr) {
	in.mu.Lock()
	defer in.mu.Unlock()
	delete(in.rejected, incidentKey{machine, service})
	delete(in.rejected, incidentKey{machine, ""})
	delete(in.replaced, incidentKey{machine, service})
}

// ForgetResolved forgets the incidents of the services that have since been registered, at any EDS server. Only hiding
// them in the status would not be enough, because they would reappear once that registration ends.
func (in *Incidents) ForgetResolved(snap *registry.Snapshot) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.forgetOld(time.Now())
	maps.DeleteFunc(in.rejected, func(_ incidentKey, r observed.RejectedRegistration) bool { return r.IsResolved(snap) })
	maps.DeleteFunc(in.replaced, func(_ incidentKey, r observed.ReplacedService) bool { return r.IsResolved(snap) })
}

// RecordReplacement records that a running service has lost its address to another service.
func (in *Incidents) RecordReplacement(service, replacement string, addr netip.AddrPort) {
	now, key := time.Now(), incidentKey{addr.Addr(), service}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.forgetOld(now)
	if hasRoom(in.replaced, key) {
		in.replaced[key] = observed.ReplacedService{Addr: addr, Service: service, Replacement: replacement, Since: now}
	}
}

// List returns the current incidents, sorted by service and machine.
func (in *Incidents) List() (rejected []observed.RejectedRegistration, replaced []observed.ReplacedService) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.forgetOld(time.Now())
	return sortedIncidents(in.rejected), sortedIncidents(in.replaced)
}

// forgetOld deletes the incidents that are older than incidentRetention. The caller holds mu.
func (in *Incidents) forgetOld(now time.Time) {
	maps.DeleteFunc(in.rejected, func(_ incidentKey, r observed.RejectedRegistration) bool {
		return now.Sub(r.Last) >= incidentRetention
	})
	maps.DeleteFunc(in.replaced, func(_ incidentKey, r observed.ReplacedService) bool {
		return now.Sub(r.Since) >= incidentRetention
	})
}

// hasRoom reports whether key is already in incidents or can be added within the limits.
func hasRoom[T any](incidents map[incidentKey]T, key incidentKey) bool {
	if _, known := incidents[key]; known {
		return true
	}
	onMachine := 0
	for other := range incidents {
		if other.machine == key.machine {
			onMachine++
		}
	}
	return len(incidents) < maxIncidents && onMachine < maxIncidentsPerMachine
}

func sortedIncidents[T any](incidents map[incidentKey]T) (list []T) {
	for _, key := range slices.SortedFunc(maps.Keys(incidents), incidentKey.compare) {
		list = append(list, incidents[key])
	}
	return list
}
