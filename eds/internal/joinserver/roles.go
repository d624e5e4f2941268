package joinserver

import (
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/auth"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// EDS is the role of an EDS server's own certificate.
const EDS = joinclient.EDS

// ids begins the SPIFFE ids of machines that have joined. The role, the name and a part of the key's checksum follow.
const ids = "spiffe://rollcall/machine/"

func idOf(role joinclient.Role, name, key string) string {
	return ids + string(role) + "/" + name + "/" + key
}

// Identify returns the identity of a machine by the SPIFFE id of its certificate; false for another id.
func Identify(id string) (auth.Identity, bool) {
	rest, ok := strings.CutPrefix(id, ids)
	role, rest, _ := strings.Cut(rest, "/")
	name, _, _ := strings.Cut(rest, "/")
	if !ok || name == "" {
		return auth.Identity{}, false
	}
	who := auth.Identity{Name: name}
	switch joinclient.Role(role) {
	case joinclient.Operator, joinclient.EDS:
		who.Role = auth.Operator
	case joinclient.Upstream:
		who.Role = auth.Machine
	case joinclient.Envoy:
		who.Role = auth.Viewer
	}
	return who, true
}
