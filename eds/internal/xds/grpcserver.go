package xds

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// warnIfGRPCServer logs a warning, once per stream, if the client is an xDS-enabled gRPC server. rollcall does not
// provide listeners for servers, so such an application would silently wait forever without accepting connections.
func (s *stream) warnIfGRPCServer(listeners []string) {
	if !s.isGRPC || s.config.warnedGRPCServer {
		return
	}
	if i := slices.IndexFunc(listeners, isServerListener); i >= 0 {
		s.config.warnedGRPCServer = true
		s.server.logRefusal("gRPC server will never accept connections: it is waiting for xDS configuration, "+
			"which rollcall provides only to clients; create it with grpc.NewServer instead of xds.NewGRPCServer",
			"node", sanitize.Shorten(s.id, ledger.MaxNode), "listener", sanitize.Shorten(listeners[i], ledger.MaxNode))
	}
}

// isServerListener reports whether a listener name belongs to a gRPC server rather than to a client's target. A server
// builds the name from a template in its bootstrap and its listening address (gRFC A36), as in
// "grpc/server?xds.resource.listening_address=0.0.0.0:50051".
func isServerListener(listener string) bool {
	_, err := netip.ParseAddrPort(listener[strings.LastIndexAny(listener, "/=")+1:])
	return err == nil
}
