package eds

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration/agentserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/consulapi"
	"github.com/rollcall-fleet/rollcall/eds/internal/shutdown"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/debug"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/httplog"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/agentproto/regapi"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
	"github.com/rollcall-fleet/rollcall/internal/limit/fairsem"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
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

// serveDebug opens the debug port, which accepts only loopback connections.
func serveDebug(stops *shutdown.Stopper, failed chan<- error, opts Options, catcher panics.Catcher) error {
	lis, err := listen(stops.Host, "Debug", opts.Debug)
	if err != nil {
		return err
	}
	stops.Add("debug port", closeFunc(lis))
	server := debug.NewServer(middleware.Options{Listen: opts.Debug.Addr(), Logger: opts.Logger, Panics: catcher})
	stops.GoServe("debug server", failed, func(ctx context.Context) error { return serveHTTP(ctx, server, lis) })
	opts.Logger.Info("debug port is open to this machine", "address", lis.Addr())
	return nil
}

// httpShutdownTimeout limits how long requests in flight may delay the shutdown of an HTTP server.
const httpShutdownTimeout = 3 * time.Second

// serveHTTP serves until ctx is done, and then lets requests in flight finish.
func serveHTTP(ctx context.Context, srv *http.Server, lis net.Listener) error {
	stopped := make(chan error, 1)
	stop := context.AfterFunc(ctx, func() {
		shutdownCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), httpShutdownTimeout)
		defer cancel()
		err := srv.Shutdown(shutdownCtx)
		if errors.Is(err, context.DeadlineExceeded) {
			err = srv.Close()
		}
		stopped <- err
	})
	defer stop()
	srv.BaseContext = func(net.Listener) context.Context { return hostos.From(ctx).Context(context.Background()) }
	serve := srv.Serve
	if srv.TLSConfig != nil {
		serve = func(lis net.Listener) error { return srv.ServeTLS(lis, "", "") }
	}
	if err := serve(lis); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve http: %w", err)
	}
	return <-stopped
}
