package xds

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// warnServer logs once that a gRPC program waits for the settings of its server, which are not served:
// the program itself says nothing, and never accepts a connection.
func (s *stream) warnServer(listeners []string) {
	if !s.grpc || s.other.serves {
		return
	}
	if i := slices.IndexFunc(listeners, ofServer); i >= 0 {
		s.other.serves = true
		s.server.logRefusal("gRPC server never serves: it waits for settings over xDS, which rollcall has for clients only; create it with grpc.NewServer and not xds.NewGRPCServer",
			"node", sanitize.Shorten(s.id, ledger.MaxNode), "listener", sanitize.Shorten(listeners[i], ledger.MaxNode))
	}
}

// ofServer reports whether a listener is that of a gRPC server, not of a client's target. Its name is made of
// a template of the bootstrap and the address at which the server listens (gRFC A36), such as
// "grpc/server?xds.resource.listening_address=0.0.0.0:50051".
func ofServer(listener string) bool {
	_, err := netip.ParseAddrPort(listener[strings.LastIndexAny(listener, "/=")+1:])
	return err == nil
}
