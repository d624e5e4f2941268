package joinclient

import (
	"net/netip"
	"slices"
)

// serverAlias is a DNS name or a translated address that the user gave for an EDS server, and that the servers do not
// list themselves. It may be the machine's only way to reach the fleet.
type serverAlias struct {
	// HTTP is the host:port as given. XDS and Gossip have the IP address that it resolved to, because Envoy's list of
	// EDS servers cannot hold names.
	Server Server `json:"server"`
	Target string `json:"target"` // The API address that the server behind the alias lists for itself.
}

// aliasFor returns the alias through which a reply came, or the zero value if it came from a listed address.
func aliasFor(r reply) serverAlias {
	if slices.ContainsFunc(r.Servers, func(s Server) bool { return s.HTTP == r.server }) {
		return serverAlias{}
	}
	responder := r.Servers[0]
	// An EDS server's machine finds its own server listed first. If another one has responded, that one comes second.
	if r.Role == EDS && len(r.Servers) > 1 && responder.HTTP != r.remote.String() {
		responder = r.Servers[1]
	}
	translate := func(listed string) string {
		addr, _ := netip.ParseAddrPort(listed) // The address was validated by Server.isValid.
		return netip.AddrPortFrom(r.remote.Addr(), addr.Port()).String()
	}
	return serverAlias{
		Server: Server{HTTP: r.server, XDS: translate(responder.XDS), Gossip: translate(responder.Gossip)},
		Target: responder.HTTP,
	}
}

// addAlias adds an alias to the lists of EDS servers. It goes first if the reply came through it, except that an EDS
// server's machine always prefers its own server.
func (s Settings) addAlias(alias Server, r reply) {
	s.removeServers(func(api string) bool { return api == alias.HTTP })
	isFirst := r.server == alias.HTTP && (r.Role != EDS || r.host.HasAddr(r.remote.Addr()))
	for name, addr := range map[string]string{
		serverSetting: "https://" + alias.HTTP, edsSetting: alias.XDS, joinSetting: alias.Gossip,
	} {
		switch {
		case len(s[name]) == 0: // The machine's role has no use for this list.
		case isFirst:
			s[name] = slices.Insert(s[name], 0, addr)
		default:
			s[name] = append(s[name], addr)
		}
	}
}

// removeServers removes the EDS servers for whose API address remove returns true.
func (s Settings) removeServers(remove func(api string) bool) {
	for i, api := range slices.Backward(s.APIs()) {
		for _, name := range serverLists {
			if remove(api) && i < len(s[name]) {
				s[name] = slices.Delete(slices.Clone(s[name]), i, i+1)
			}
		}
	}
}

// Distinct returns values without repetitions, in their original order. A setting lists an address twice if a server is
// also known by a name that resolves to it.
func Distinct(values []string) (distinct []string) {
	for _, v := range values {
		if !slices.Contains(distinct, v) {
			distinct = append(distinct, v)
		}
	}
	return distinct
}
