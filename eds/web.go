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

// port is a port that answers over HTTP.
type port struct {
	name string
	web  *http.Server
	lis  net.Listener
}

// newConsulWeb creates the server of Consul's own port. On loopback it has no TLS: clients without any configuration
// find it there. The certificates of machines count for nothing then, and where no file has tokens the port has no lock.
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

// newWeb creates the server of the HTTP port.
func newWeb(opts Options, enter entrance, handler http.Handler, room *fairsem.Budget, catcher panics.Catcher) *http.Server {
	web := &http.Server{
		Handler:           enter.guard(handler, opts.Access, opts.HTTP.Addr(), room, catcher),
		TLSConfig:         enter.httpTLS,
		ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 15 * time.Second, WriteTimeout: 30 * time.Second,
		IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
		HTTP2:    &http.HTTP2Config{MaxReceiveBufferPerConnection: 64 << 10, MaxReceiveBufferPerStream: 64 << 10}, // before a body has its room
		ErrorLog: newWebLog(opts.Logger, enter.count),
	}
	(&unread{logger: opts.Logger}).watch(web)
	return web
}

// newTunnelWeb creates the server of what agents of machines ask through tunnels. They are members of the pool, and speak for
// their machine: what its programs send is passed on by them, and needs no token, as on loopback.
func newTunnelWeb(opts Options, enter entrance, agents, shown http.Handler, catcher panics.Catcher) *http.Server {
	mux := http.NewServeMux()
	mux.Handle("POST "+agentproto.Path, agents)
	shown = middleware.New(shown, middleware.Options{
		Hosts: []string{"*"}, Rate: opts.Access.Rate, DiscoveryRate: opts.Access.DiscoveryRate, MaxBody: middleware.DefaultMaxBody,
		Refused: enter.count, Logger: opts.Logger, Panics: catcher,
	})
	passedOn := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if enter.auth != nil {
			r.Header.Del(fleet.ActorHeader) // where names are proven, none counts that is only claimed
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
	agentSilent    = 400 * time.Millisecond // after which an agent is asked whether it is there
	agentGone      = 15 * time.Second       // after which its tunnel ends
	tunnelRequests = 1000                   // at a time, of one machine
)

// apiOf returns where other machines reach the API of a server that listens at http; "" where they cannot.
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
