package app

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const ttlUpdateInterval = 3 * time.Second

// consulRegistrar registers through Consul's API. Like most of Consul's clients it registers only once, so a
// registration that the EDS servers lose stays lost, and the soak test notices.
type consulRegistrar struct {
	Config
	api *failoverClient
}

// serviceID stays the same when the application restarts at the same address, as is usual with Consul.
func (r *consulRegistrar) serviceID() string {
	_, port, _ := net.SplitHostPort(r.Addr) // The application is already listening on this address.
	return r.Service + "-" + port
}

func (r *consulRegistrar) definition() string {
	check := `{"TTL":"15s"}`
	if r.Mechanism == AgentConsul {
		check = fmt.Sprintf(`{"HTTP":"http://%s%s","Interval":"1s"}`, r.Addr, HealthPath)
	}
	ip, port, _ := net.SplitHostPort(r.Addr)
	return fmt.Sprintf(`{"Name":%q,"ID":%q,"Address":%q,"Port":%s,"Check":%s}`, r.Service, r.serviceID(), ip, port, check)
}

func (r *consulRegistrar) keepRegistered(ctx context.Context) {
	for ctx.Err() == nil {
		err := r.api.send(ctx, http.MethodPut, "/v1/agent/service/register", r.definition())
		if err == nil {
			slog.Info("registered", "at", r.api.urls[0])
			break
		}
		slog.Warn("cannot register", "err", err)
		_ = backoff.Sleep(ctx, time.Second) // The loop ends when ctx is done.
	}
	for r.Mechanism == Consul && ctx.Err() == nil {
		if err := r.api.send(ctx, http.MethodPut, "/v1/agent/check/pass/service:"+r.serviceID(), ""); err != nil {
			slog.Warn("cannot update the TTL check", "err", err)
		}
		_ = backoff.Sleep(ctx, ttlUpdateInterval) // The loop ends when ctx is done.
	}
}

func (r *consulRegistrar) deregister(ctx context.Context) error {
	return r.api.send(ctx, http.MethodPut, "/v1/agent/service/deregister/"+r.serviceID(), "")
}
