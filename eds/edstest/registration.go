package edstest

import (
	"context"
	"log/slog"
	"net/netip"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/lifecycle"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/limit/connlimit"
)

// startRegistration runs the components behind PUT and DELETE /register until the test ends. Every health check passes
// without a connection, and every drain is complete at once.
func startRegistration(
	t testing.TB,
	loop *fakeLoop,
	serviceAcks func(service string) ledger.ServiceAcks,
	audit func(override.AuditEvent) error,
) *registration.Service {
	tracker := lifecycle.New(lifecycle.Options{
		Store:       loop.registrations,
		ServiceAcks: serviceAcks,
		Accepts:     func(context.Context, netip.AddrPort) bool { return true },
		CheckNow:    func(probe.Key) {},
		HeldSlots:   connlimit.New(lifecycle.DefaultMaxHeld, lifecycle.DefaultMaxHeld),
		Audit:       audit,
		Logger:      slog.New(slog.DiscardHandler),
	})
	runUntilCleanup(t, loop.registrations.Run)
	runUntilCleanup(t, tracker.Run)
	runUntilCleanup(t, func(ctx context.Context) {
		defer tracker.Close() // The HTTP server waits for held requests when it closes.
		for {
			select {
			case <-ctx.Done():
				return
			case <-loop.registrations.Changed():
			}
			for _, m := range loop.registrations.Members() {
				if m.Endpoint.Health == fleet.Draining {
					tracker.RecordReceipt(m, fleet.Receipt{State: fleet.ReceiptGone})
				}
			}
			tracker.Update(loop.Snapshot())
			_ = loop.Wait(ctx, 0) // The fake loop publishes events and never fails.
		}
	})
	return &registration.Service{
		Store:   loop.registrations,
		Tracker: tracker,
		Probe:   func(context.Context, fleet.Member) error { return nil },
	}
}
