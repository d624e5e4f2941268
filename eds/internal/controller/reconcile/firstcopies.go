package reconcile

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/limit/logthrottle"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

const (
	// firstCopyInterval is the time between two passes. A copy must be the only one in two of them, so that two copies
	// that register at different servers at the same moment are both seen.
	firstCopyInterval = time.Second
	// firstCopyStartDelay is how long a server that has just settled writes no pin. Meanwhile agents return with their
	// copies, and Envoys with the evidence that data was lost.
	firstCopyStartDelay = 5 * time.Second
)

// FirstCopiesOptions holds the dependencies of FirstCopies. All fields are required.
type FirstCopiesOptions struct {
	Overrides *override.Store
	// Forwarded returns the services that this server's Envoys forward with --tcp, in any order.
	Forwarded func() []string
	// PeersReachable reports whether every other EDS server responds. One that does not may know another copy, or a pin.
	PeersReachable func() bool
	// InTurn calls write, which changes the override with the given key, while no other EDS server writes overrides.
	InTurn func(ctx context.Context, key override.Key, write func() error) error
	// OwnFreeze returns this server's reason to forbid automatic pins, or the zero value.
	OwnFreeze func() override.PinFreeze
	// IsDismissed reports whether an operator has dismissed the cause of a freeze.
	IsDismissed func(override.PinFreeze) bool
	Logger      *slog.Logger
}

// FirstCopies pins each database to its first copy, so that a later one never gets connections by itself. It also keeps the
// records of the TCP services, which give them their addresses for calls. Every EDS server does this independently.
type FirstCopies struct {
	opts      FirstCopiesOptions
	throttled *slog.Logger // Rate-limited, for messages that every pass may repeat.
	latest    latest.Value[*registry.Snapshot]

	// Only Run uses the fields below.
	settledAt time.Time
	wasAlone  map[string]string // The only copy of each service that awaited its pin in the last pass.
}

// NewFirstCopies returns a controller that does nothing until Run is called.
func NewFirstCopies(opts FirstCopiesOptions) *FirstCopies {
	return &FirstCopies{opts: opts, throttled: logthrottle.Logger(opts.Logger), latest: latest.New[*registry.Snapshot]()}
}

// Update passes a new Snapshot to Run. It never blocks, and only the decision loop may call it.
func (f *FirstCopies) Update(snap *registry.Snapshot) { f.latest.Put(snap) }

// Run writes and removes the pins until ctx is done.
func (f *FirstCopies) Run(ctx context.Context) {
	watchSnapshots(ctx, f.latest, firstCopyInterval, func(snap *registry.Snapshot, isTick bool) {
		if !isTick {
			return
		}
		if err := f.pass(ctx, snap, time.Now()); err != nil && ctx.Err() == nil {
			f.throttled.Warn("could not store which copy of a TCP service has the data; trying again", "err", err)
		}
	})
}

func (f *FirstCopies) pass(ctx context.Context, snap *registry.Snapshot, now time.Time) error {
	isFrozen, err := f.updateFreeze()
	if err != nil || !snap.Knowledge.MayServe() {
		return err
	}
	f.settledAt = cmp.Or(f.settledAt, now)
	if _, revision := f.opts.Overrides.Active(); snap.Revision < revision {
		return nil // The Snapshot's records may be outdated.
	}
	services := findTCPServices(snap, f.opts.Forwarded())
	if err := errors.Join(f.record(services, now), f.unpinPools(services)); err != nil {
		return err
	}
	hasStarted := now.Sub(f.settledAt) >= firstCopyStartDelay
	if isFrozen || !hasStarted || !snap.Knowledge.MayConcludeDeath() || !f.opts.PeersReachable() {
		f.wasAlone = nil
		return nil
	}
	return f.pinOnlyCopies(ctx, snap, services)
}

// updateFreeze shares this server's reason to forbid automatic pins, ends a freeze that is over, and reports whether one
// remains. A restore ends only by a dismissal, whereas lost data may also return from another server.
func (f *FirstCopies) updateFreeze() (isFrozen bool, err error) {
	freeze, isOwn := f.opts.Overrides.PinFreeze()
	own := f.opts.OwnFreeze()
	isRepaired := isOwn && freeze.Cause == override.FrozenByDataLoss && own.Cause != override.FrozenByDataLoss
	switch {
	case freeze.IsActive() && (isRepaired || f.opts.IsDismissed(freeze)):
		return true, f.opts.Overrides.SetPinFreeze(override.PinFreeze{})
	case freeze.IsActive() && isOwn:
		return true, f.opts.Overrides.SetPinFreeze(freeze) // This refreshes the record.
	case freeze.IsActive():
		return true, nil
	case own.IsActive() && !f.opts.IsDismissed(own):
		return true, f.opts.Overrides.SetPinFreeze(own)
	default:
		return false, nil
	}
}

// tcpService is a service that needs a record.
type tcpService struct {
	*registry.Service
	isForwarded bool // It has declared no protocol, may be a database, and is forwarded by an Envoy of this server.
	needsNoPin  bool // See needsNoPin.
}

func findTCPServices(snap *registry.Snapshot, forwarded []string) (services []tcpService) {
	slices.Sort(forwarded)
	for _, svc := range snap.Services {
		_, isForwarded := slices.BinarySearch(forwarded, svc.Name)
		isForwarded = isForwarded && snap.MayBeDatabase(svc)
		if isForwarded || fleet.IsTCP(svc.Protocol) || svc.SingleCopy != nil || svc.TCP != nil {
			services = append(services, tcpService{svc, isForwarded, needsNoPin(snap, svc)})
		}
	}
	return services
}

func (f *FirstCopies) record(services []tcpService, now time.Time) error {
	if len(services) == 0 {
		return nil
	}
	records := make([]override.TCPService, len(services))
	for i, svc := range services {
		records[i] = nextRecord(svc, now)
	}
	return f.opts.Overrides.RecordTCPServices(records)
}

// nextRecord returns the record of a service with what the Snapshot shows now. A stopped copy counts too, because it may
// only be restarting.
func nextRecord(svc tcpService, now time.Time) override.TCPService {
	next := *cmp.Or(svc.TCP, &override.TCPService{Name: svc.Name})
	next.Protocol = ""
	if fleet.IsTCP(svc.Protocol) {
		next.Protocol = svc.Protocol
	}
	if next.Protocol != "" && next.AddressSince.IsZero() && !next.HasCollided {
		next.AddressSince = override.WallTime(now)
	}
	switch {
	case svc.needsNoPin && next.Choice == override.CopyPinned:
		next.Choice = override.CopyUnclear
	case !svc.needsNoPin && svc.SingleCopy != nil && !svc.AwaitsPin():
		next.Choice = override.CopyPinned
		if next.FirstPinSince.IsZero() && svc.List != nil {
			next.FirstPinSince = override.WallTime(svc.List.Since)
		}
		if agent := svc.PinnedAgent(); agent != "" {
			next.PinnedIP, next.PinnedAgent = svc.SingleCopy.Pin.Addr.Addr().String(), agent
		}
	}
	for ep := range svc.Each() {
		if next.Choice != override.CopyUnchosen || ep.Source != registry.Gossip {
			continue
		}
		next.FirstCopy = cmp.Or(next.FirstCopy, ep.CopyName())
		if ep.CopyName() != next.FirstCopy {
			next.Choice = override.CopyUnclear
		}
	}
	return next
}

// needsNoPin reports whether the service has declared a protocol other than tcp, or has been taken for a database although its
// only copy has an HTTP check. A 0.10.0 agent does not announce that check.
func needsNoPin(snap *registry.Snapshot, svc *registry.Service) bool {
	if declared := cmp.Or(svc.ServiceSettings.Protocol, svc.Protocol); declared != "" {
		return declared != fleet.ProtocolTCP
	}
	copies := svc.RunningCopies()
	if svc.List == nil || !svc.List.IsAutomaticPin() || len(copies) != 1 || svc.IsOutsidePin(copies[0]) {
		return false
	}
	m, known := snap.Member(copies[0].ID)
	return known && m.HasHTTPCheck()
}

// unpinPools removes the automatic pins that an operator or the pinned copy has made unnecessary.
func (f *FirstCopies) unpinPools(services []tcpService) error {
	for _, svc := range services {
		if svc.List == nil || !svc.List.IsAutomaticPin() || !svc.needsNoPin {
			continue
		}
		reason := "the service has the protocol " + cmp.Or(svc.Protocol, override.HTTP1)
		if err := f.opts.Overrides.UnpinFirstCopy(svc.Name, reason); err != nil {
			return err
		}
	}
	return nil
}

// pinOnlyCopies pins each service whose only copy was the same in the last pass.
func (f *FirstCopies) pinOnlyCopies(ctx context.Context, snap *registry.Snapshot, services []tcpService) error {
	wasAlone := f.wasAlone
	f.wasAlone = make(map[string]string)
	for _, svc := range services {
		only := findCopyToPin(snap, svc)
		if only == nil {
			continue
		}
		name := only.Endpoint.Addr.String()
		f.wasAlone[svc.Name] = name
		if wasAlone[svc.Name] != name {
			continue
		}
		entry := override.Endpoint{Endpoint: only.Endpoint}
		err := f.opts.InTurn(ctx, override.Key{Service: svc.Name}, func() error {
			isPinned, err := f.opts.Overrides.PinFirstCopy(svc.Name, entry)
			if isPinned {
				f.opts.Logger.Info("service pinned to its first copy", "service", svc.Name, "address", entry.Addr)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// findCopyToPin returns a healthy member of a service that needs an automatic pin, or nil. The store checks that there has
// never been another copy.
func findCopyToPin(snap *registry.Snapshot, svc tcpService) *fleet.Member {
	needsPin := svc.Protocol == fleet.ProtocolTCP || svc.isForwarded
	if !needsPin || !svc.MayGetAutomaticPin() {
		return nil
	}
	for _, ep := range svc.RunningCopies() {
		if m, known := snap.Member(ep.ID); known && ep.IsHealthy() {
			return m
		}
	}
	return nil
}
