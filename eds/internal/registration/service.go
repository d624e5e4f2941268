// Package registration has the steps by which an endpoint becomes registered: check its health, store it, and wait for
// the registry's decision. The HTTP API, the agent server and Consul's API each translate their own protocol into a
// regstore.Request and then call the same Service.
//
// The steps are separate methods, because the protocols need different ones:
//
//   - The HTTP API calls Register and then WaitDecided.
//   - The agent server calls CheckHealth from a queue that retries, and then Put. It does not wait, but streams the
//     decisions about all of an agent's endpoints from each Snapshot.
//   - Consul's API calls Put and then WaitDecided. Like Consul, it accepts a service that is not healthy yet.
package registration

import (
	"context"
	"net/netip"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/lifecycle"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// firstCheckTimeout limits the health check that precedes a new registration.
const firstCheckTimeout = 2 * time.Second

// Store is the part of regstore.Store that a Service uses.
type Store interface {
	IsActive(service string, addr netip.AddrPort) bool
	Check(req regstore.Request) error
	Put(req regstore.Request) (uuid.UUID, regstore.LeaseTerms, error)
	WaitSaved(ctx context.Context, addr netip.AddrPort)
}

// Service registers endpoints. It has no state of its own and is safe for concurrent use.
type Service struct {
	Store   Store
	Tracker *lifecycle.Tracker
	Probe   func(ctx context.Context, m fleet.Member) error // Runs one health check.
	// Incidents is where the protocols report the requests that they reject. May be nil.
	Incidents *Incidents
}

// Result describes a registration that was stored.
type Result struct {
	Key   probe.Key
	Terms regstore.LeaseTerms
}

// UnreadyError means that a new endpoint failed its health check and was not registered. The request may be repeated.
type UnreadyError struct{ Cause error }

func (e UnreadyError) Error() string { return e.Cause.Error() }
func (e UnreadyError) Unwrap() error { return e.Cause }

// Register renews or updates an active registration, or creates one and reports that it is new. A new endpoint must
// pass a health check first, because it would otherwise lose requests until a second check failed. The error is an
// UnreadyError or comes from the Store.
func (s *Service) Register(ctx context.Context, req regstore.Request) (result Result, isNew bool, err error) {
	service, addr := req.Member.Service, req.Member.Endpoint.Addr
	isNew = !s.Store.IsActive(service, addr)
	if isNew {
		// Validate first, so that a request that will be rejected cannot make this server probe somebody else's port.
		if err := s.Store.Check(req); err != nil {
			return Result{}, false, err
		}
		err := s.CheckHealth(ctx, req.Member)
		s.Tracker.RecordFirstCheck(service, addr, err)
		if err != nil {
			return Result{}, false, UnreadyError{Cause: err}
		}
	}
	if result, err = s.Put(req); err != nil {
		return Result{}, false, err
	}
	return result, isNew, nil
}

// CheckHealth runs the health check that a new endpoint must pass.
func (s *Service) CheckHealth(ctx context.Context, m fleet.Member) error {
	ctx, cancel := context.WithTimeout(ctx, firstCheckTimeout)
	defer cancel()
	return s.Probe(ctx, m)
}

// Put stores a registration without a health check. It does not wait for the network or the disk, so the caller may
// hold a lock.
func (s *Service) Put(req regstore.Request) (Result, error) {
	id, terms, err := s.Store.Put(req)
	return Result{Key: probe.Key{ID: id, Addr: req.Member.Endpoint.Addr}, Terms: terms}, err
}

// WaitDecided waits until a registration is on disk and the registry has decided whether to serve it. Each wait is
// limited, so the status may still be undecided. The Watch delivers later changes, and the caller must close it.
func (s *Service) WaitDecided(
	ctx context.Context,
	service string,
	key probe.Key,
) (lifecycle.EndpointStatus, *lifecycle.Watch) {
	watch := s.Tracker.Watch(service, key)
	s.Store.WaitSaved(ctx, key.Addr)
	return watch.WaitDecided(ctx), watch
}
