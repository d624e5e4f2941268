package joinserver

import (
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/auth"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// EDS is the role in an EDS server's own certificate.
const EDS = joinclient.EDS

// spiffePrefix starts the SPIFFE ID of every machine. It is followed by the role, the name and the abbreviated key ID.
const spiffePrefix = "spiffe://rollcall/machine/"

func spiffeID(role joinclient.Role, name, key string) string {
	return spiffePrefix + string(role) + "/" + name + "/" + key
}

// Identify returns a machine's identity and permissions, given the SPIFFE ID in its certificate. It returns false if
// the ID is not a machine's.
func Identify(id string) (auth.Identity, bool) {
	rest, ok := strings.CutPrefix(id, spiffePrefix)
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
