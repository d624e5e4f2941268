package api

import (
	"context"
	"net/http"
	"net/netip"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/auth"
)

// Peers knows the other EDS servers.
type Peers interface {
	// Servers returns those that were asked how they are.
	Servers() []status.Server
	// Acks returns how far the clients of the others are with services and routes.
	Acks(ctx context.Context, services, routes []string) []peers.Acks
	Holders(ctx context.Context, service string, addr netip.AddrPort) ledger.Holders
	// Reports returns what the others see, and those that do not answer.
	Reports(ctx context.Context) (heard []status.Report, unheard []client.Server, err error)

	APIs() []string    // where programs reach the others
	Earlier() []string // where those gossip that know no registrations

	// Get returns what another server's API answers to by.
	Get(ctx context.Context, server uuid.UUID, method, path string, by auth.Identity) (peers.View, error)
}

// you is who asks, and what that one may do; without a name where no identity is required and none is given.
func you(r *http.Request) client.You {
	if id, known := auth.IdentityOf(r.Context()); known {
		return client.You{Name: id.Name, Role: string(id.Role)}
	}
	return client.You{Name: r.Header.Get(fleet.ActorHeader), Role: string(auth.Operator)}
}

func (a *api) getStatus(w http.ResponseWriter, r *http.Request) error {
	if _, err := readQuery(r); err != nil {
		return err
	}
	v := status.Evaluate(a.Look(time.Now()))
	v.You = you(r)
	return answer(w, http.StatusOK, v)
}

// getVerdict answers with what all EDS servers see together.
func (a *api) getVerdict(w http.ResponseWriter, r *http.Request) error {
	if _, err := readQuery(r); err != nil {
		return err
	}
	others, unheard, err := a.Peers.Reports(r.Context())
	if err != nil {
		return err
	}
	v := status.MergeReports(append([]status.Report{status.ReportOf(a.Look(time.Now()))}, others...), unheard)
	v.You = you(r)
	return answer(w, http.StatusOK, v)
}
