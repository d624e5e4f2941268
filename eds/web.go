package eds

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration/agentserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/consulapi"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/httplog"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/agentproto/regapi"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
	"github.com/rollcall-fleet/rollcall/internal/limit/fairsem"
	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

// httpPort is an HTTP server together with its listener.
type httpPort struct {
	name string
	srv  *http.Server
	lis  net.Listener
}

// newConsulServer creates the server for the separate port of Consul's API. On loopback it has no TLS, so that
// unconfigured Consul clients can use it. Machine certificates cannot be checked then, so the port requires no
// authentication unless a token file is configured.
func newConsulServer(
	opts Options,
	access accessControl,
	handler http.Handler,
	bodyBudget *fairsem.Semaphore,
	catcher panics.Catcher,
) *http.Server {
	opts.HTTP = opts.ConsulHTTP
	if opts.ConsulHTTP.Addr().Unmap().IsLoopback() {
		access.httpTLS = nil
		if access.verifier != nil && opts.Access.Tokens == "" {
			access.auth = nil
		}
	}
	return newHTTPServer(opts, access, handler, bodyBudget, catcher)
}

// newHTTPServer creates the server for the HTTP port.
func newHTTPServer(
	opts Options,
	access accessControl,
	handler http.Handler,
	bodyBudget *fairsem.Semaphore,
	catcher panics.Catcher,
) *http.Server {
	srv := &http.Server{
		Handler:           access.withMiddleware(handler, opts.Access, opts.HTTP.Addr(), bodyBudget, catcher),
		TLSConfig:         access.httpTLS,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       15 * time.Second,
		WriteTimeout:      xds.MaxLongPoll + 25*time.Second, // The time includes the wait of a long poll.
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    64 << 10,
		// This limits what is buffered before a body is charged to the budget.
		HTTP2:    &http.HTTP2Config{MaxReceiveBufferPerConnection: 64 << 10, MaxReceiveBufferPerStream: 64 << 10},
		ErrorLog: httplog.NewErrorLog(opts.Logger, access.countRefusal),
	}
	httplog.WarnAboutBadRequests(srv, opts.Logger)
	return srv
}

// newTunnelServer creates the server for the requests that agents send through gossip tunnels. An agent is a member of
// the gossip pool and acts for its machine, so the registrations that it forwards need no token, as on loopback.
func newTunnelServer(
	opts Options,
	access accessControl,
	agents, apiHandler http.Handler,
	consulAgent *consulapi.Agent, // Nil unless Consul's API is enabled.
	catcher panics.Catcher,
) *http.Server {
	mux := http.NewServeMux()
	mux.Handle("POST "+agentproto.Path, agents)
	mux.Handle("GET "+agentproto.RolloutPath, agents)
	if consulAgent != nil {
		mux.HandleFunc("POST "+healthcheck.LoopbackPath, consulAgent.ServeLoopbackChecks)
	}
	apiHandler = middleware.New(apiHandler, middleware.Options{
		Hosts:         []string{"*"},
		Rate:          opts.Access.Rate,
		DiscoveryRate: opts.Access.DiscoveryRate,
		MaxBody:       middleware.DefaultMaxBody,
		Refused:       access.countRefusal,
		Logger:        opts.Logger,
		Panics:        catcher,
	})
	forwardToAPI := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if access.auth != nil {
			// With authentication enabled, an unverified actor name must not be accepted.
			r.Header.Del(fleet.ActorHeader)
		}
		apiHandler.ServeHTTP(w, consulapi.MarkRelayed(r))
	})
	for _, path := range slices.Concat([]string{regapi.RegisterPath}, regapi.ConsulPaths) {
		mux.Handle(path, forwardToAPI)
	}
	srv := &http.Server{
		Handler:           mux,
		ReadHeaderTimeout: 5 * time.Second,
		MaxHeaderBytes:    64 << 10,
		Protocols:         new(http.Protocols),
		ErrorLog:          httplog.NewErrorLog(opts.Logger, access.countRefusal),
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: maxTunnelRequests,
			SendPingTimeout:      agentserver.PingInterval,
			PingTimeout:          agentPingTimeout,
		},
	}
	srv.Protocols.SetUnencryptedHTTP2(true)
	srv.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return sender.WithTunnel(agentserver.WithConn(ctx, c), c)
	}
	return srv
}

const (
	agentPingTimeout  = 15 * time.Second // An agent's tunnel is closed if a ping is unanswered for this long.
	maxTunnelRequests = 1000             // Limit on the concurrent requests of one agent.
)

// advertisedAddr returns the address at which other machines reach a listener, or "" if they cannot.
func advertisedAddr(listenAddr net.Addr, gossip netip.AddrPort) string {
	addr, err := netip.ParseAddrPort(listenAddr.String())
	switch {
	// A loopback listener is only usable if the whole fleet is on this machine, and so gossips on loopback too.
	case err != nil, addr.Addr().IsLoopback() && !gossip.Addr().IsLoopback():
		return ""
	case addr.Addr().IsUnspecified():
		return netip.AddrPortFrom(gossip.Addr(), addr.Port()).String()
	default:
		return addr.String()
	}
}
