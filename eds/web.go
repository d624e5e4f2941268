package eds

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration/agentserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/agentproto/regapi"
	"github.com/rollcall-fleet/rollcall/internal/limit/fairsem"
	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

// httpPort is an HTTP server together with its listener.
type port struct {
	name string
	web  *http.Server
	lis  net.Listener
}

// newConsulServer creates the server for the separate port of Consul's API. On loopback it has no TLS, so that
// unconfigured Consul clients can use it. Machine certificates cannot be checked then, so the port requires no
// authentication unless a token file is configured.
func newConsulWeb(opts Options, enter entrance, handler http.Handler, room *fairsem.Budget, catcher panics.Catcher) *http.Server {
	opts.HTTP = opts.ConsulHTTP
	if opts.ConsulHTTP.Addr().Unmap().IsLoopback() {
		enter.httpTLS = nil
		if enter.gate != nil && opts.Access.Tokens == "" {
			enter.auth = nil
		}
	}
	return newWeb(opts, enter, handler, room, catcher)
}

// newHTTPServer creates the server for the HTTP port.
func newWeb(opts Options, enter entrance, handler http.Handler, room *fairsem.Budget, catcher panics.Catcher) *http.Server {
	web := &http.Server{
		Handler:           enter.guard(handler, opts.Access, opts.HTTP.Addr(), room, catcher),
		TLSConfig:         enter.httpTLS,
		ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 15 * time.Second, WriteTimeout: 30 * time.Second,
		IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
		// This limits what is buffered before a body is charged to the budget.
		HTTP2:    &http.HTTP2Config{MaxReceiveBufferPerConnection: 64 << 10, MaxReceiveBufferPerStream: 64 << 10},
		ErrorLog: newWebLog(opts.Logger, enter.count),
	}
	(&unread{logger: opts.Logger}).watch(web)
	return web
}

// newTunnelServer creates the server for the requests that agents send through gossip tunnels. An agent is a member of
// the gossip pool and acts for its machine, so the registrations that it forwards need no token, as on loopback.
func newTunnelWeb(opts Options, enter entrance, agents, shown http.Handler, catcher panics.Catcher) *http.Server {
	mux := http.NewServeMux()
	mux.Handle("POST "+agentproto.Path, agents)
	shown = middleware.New(shown, middleware.Options{
		Hosts: []string{"*"}, Rate: opts.Access.Rate, DiscoveryRate: opts.Access.DiscoveryRate, MaxBody: middleware.DefaultMaxBody,
		Refused: enter.count, Logger: opts.Logger, Panics: catcher,
	})
	passedOn := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if enter.auth != nil {
			// With authentication enabled, an unverified actor name must not be accepted.
			r.Header.Del(fleet.ActorHeader)
		}
		shown.ServeHTTP(w, r)
	})
	for _, path := range slices.Concat([]string{regapi.RegisterPath}, regapi.ConsulPaths) {
		mux.Handle(path, passedOn)
	}
	web := &http.Server{
		Handler: mux, ReadHeaderTimeout: 5 * time.Second, MaxHeaderBytes: 64 << 10, Protocols: new(http.Protocols), ErrorLog: newWebLog(opts.Logger, enter.count),
		HTTP2: &http.HTTP2Config{MaxConcurrentStreams: tunnelRequests, SendPingTimeout: agentSilent, PingTimeout: agentGone},
	}
	web.Protocols.SetUnencryptedHTTP2(true)
	web.ConnContext = agentserver.WithConn
	return web
}

const (
	agentSilent    = 400 * time.Millisecond // Idle time after which an agent is pinged.
	agentGone      = 15 * time.Second       // An agent's tunnel is closed if a ping is unanswered for this long.
	tunnelRequests = 1000                   // Limit on the concurrent requests of one agent.
)

// advertisedAddr returns the address at which other machines reach a listener, or "" if they cannot.
func apiOf(http net.Addr, gossip netip.AddrPort) string {
	addr, err := netip.ParseAddrPort(http.String())
	switch {
	case err != nil, addr.Addr().IsLoopback() && !gossip.Addr().IsLoopback():
		return ""
	case addr.Addr().IsUnspecified():
		return netip.AddrPortFrom(gossip.Addr(), addr.Port()).String()
	default:
		return addr.String()
	}
}
