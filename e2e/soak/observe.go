package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/e2e/soak/app"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// apiAs returns a client for an EDS server's API that connects from a machine, with that machine's certificate. The
// caller must close it.
func (f *fleet) apiAs(from, server machine) (*localfleet.API, error) {
	config, err := app.MachineTLS(f.machineDir(from))
	if err != nil {
		return nil, err
	}
	return testfleet.NewSecureAPI(net.JoinHostPort(server.ip(), "8080"), config, f.network.Dialer(int(from))), nil
}

// observeServer returns the endpoints that an EDS server serves, its overrides, and the machines that it has revoked.
func (f *fleet) observeServer(ctx context.Context, server machine) (facts, error) {
	api, err := f.apiAs(desk, server)
	if err != nil {
		return nil, err
	}
	defer api.HTTP.CloseIdleConnections()
	got := make(facts)
	for _, name := range services {
		var service client.Service
		if err := api.Get(ctx, "/edsservice/"+name, &service); err != nil {
			return nil, err
		}
		for _, h := range service.Hosts {
			if h.Served {
				got.addEndpoint(target{name, h.Addr().String()}, cmp.Or(h.Tags.Weight, 1))
			}
		}
	}
	var lists struct {
		Overrides []client.Override `json:"overrides"`
		Machines  []client.Machine  `json:"machines"`
	}
	if err := errors.Join(api.Get(ctx, "/overrides", &lists), api.Get(ctx, "/machines", &lists)); err != nil {
		return nil, err
	}
	for _, o := range lists.Overrides {
		subject := cmp.Or(o.Selector.String(), target{o.Service, o.Host}.String())
		got.addOverride(subject, override{string(o.State), o.Weight})
	}
	for _, m := range lists.Machines {
		if m.Revoked != nil {
			got.addRevoked(m.Name, m.KnowsGossipKey)
		}
	}
	return got, nil
}

// observeEnvoy returns the endpoints to which an Envoy sends requests.
func (f *fleet) observeEnvoy(ctx context.Context, edge machine) (facts, error) {
	admin := testfleet.NewAdminVia(localfleet.DefaultAddresses().Admin, f.network.Dialer(int(edge)))
	defer admin.Close()
	hosts, err := admin.HealthyHosts(ctx)
	if err != nil {
		return nil, err
	}
	got := make(facts)
	for _, h := range hosts {
		if slices.Contains(services, h.Cluster) {
			got.addEndpoint(target{h.Cluster, h.Addr}, h.Weight)
		}
	}
	return got, nil
}

// checkRejected returns an error unless an EDS server rejects the certificate of a revoked machine.
func (f *fleet) checkRejected(ctx context.Context, revoked, server machine) error {
	api, err := f.apiAs(revoked, server)
	if err != nil {
		return err
	}
	defer api.HTTP.CloseIdleConnections()
	_, _, err = api.Do(ctx, http.MethodGet, "/overrides", "")
	if err == nil {
		return fmt.Errorf("%s accepts the certificate of the revoked machine %s", server, revoked)
	}
	if opErr, ok := errors.AsType[*net.OpError](err); !ok || opErr.Op != "remote error" { // This is a TLS alert.
		return fmt.Errorf("%s neither accepts nor rejects the revoked machine %s: %w", server, revoked, err)
	}
	return nil
}

// checkAllIsWell returns an error unless `rollcall status` reports no problem when it asks the given EDS server.
func (f *fleet) checkAllIsWell(ctx context.Context, server machine) error {
	out, err := f.command(ctx, desk, "status", "--server", server.ip())
	if err == nil && !strings.HasPrefix(out, "all is well\n") {
		return fmt.Errorf("rollcall status at %s printed:\n%s", server, out)
	}
	return err
}
