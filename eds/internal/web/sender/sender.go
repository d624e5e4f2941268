// Package sender says who sends a request, and for which services and addresses that one may register endpoints. Its
// address is that of the connection, never one that a header has.
package sender

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/auth"
	"github.com/rollcall-fleet/rollcall/internal/sys/localaddr"
)

// Name returns who asks: the name that was proven or is claimed, or else the IP address.
func Name(r *http.Request) (string, error) {
	name := strings.TrimSpace(r.Header.Get(fleet.ActorHeader))
	if name == "" {
		host, _, err := net.SplitHostPort(r.RemoteAddr)
		if err != nil {
			return r.RemoteAddr, nil
		}
		return host, nil
	}
	if err := fleet.CheckText(fleet.ActorHeader, name); err != nil {
		return "", problem.Errorf(http.StatusBadRequest, "%v", err)
	}
	return name, nil
}

// Address returns the IP address that a request comes from.
func Address(r *http.Request) (netip.Addr, error) {
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return netip.Addr{}, problem.Errorf(http.StatusBadRequest, "the address of the request is not known: register at the EDS server itself")
	}
	return from.Addr().Unmap().WithZone(""), nil
}

// CheckAddress refuses the address of an endpoint for which a program at from may not speak: it is its own, that of this
// machine from here, or in a network of allowed.
func CheckAddress(from netip.Addr, addr netip.AddrPort, allowed []netip.Prefix) error {
	if err := fleet.CheckAddr(addr); err != nil {
		return problem.Errorf(http.StatusBadRequest, "address: %v", err)
	}
	own := addr.Addr() == from || from.IsLoopback() && localaddr.Has(addr.Addr())
	if !own && !slices.ContainsFunc(allowed, func(p netip.Prefix) bool { return p.Contains(addr.Addr()) }) {
		return problem.Errorf(http.StatusForbidden, "the request comes from %s, and a program speaks for its own address only: if this is meant, pass --allow-address %s to the EDS servers", from, addr.Addr())
	}
	return nil
}

// Endpoint returns the address at which other machines reach what the sender of a request calls addr, and refuses one for which it may
// not speak: an operator may end a registration at any. Home is as for FromOutside.
func Endpoint(r *http.Request, addr netip.AddrPort, home netip.Addr, allowed []netip.Prefix) (netip.AddrPort, error) {
	from, err := Address(r)
	if err != nil {
		return addr, err
	}
	own := FromOutside(from, home)
	addr = netip.AddrPortFrom(FromOutside(addr.Addr(), own), addr.Port())
	if addr.Addr() == own {
		from = own // which this machine may not know as its own, behind a router
	}
	if id, _ := auth.IdentityOf(r.Context()); id.Role == auth.Operator && r.Method == http.MethodDelete {
		from = addr.Addr()
	}
	return addr, CheckAddress(from, addr, allowed)
}

// Registrar is who registers endpoints of a service, and ends their registrations.
type Registrar struct {
	fleet.Registered
	Operator bool   // speaks for others, too
	Remote   string // where the request comes from
}

// Ends returns the name in which r ends registrations: "" for an operator, who may end any.
func (r Registrar) Ends() string {
	if r.Operator {
		return ""
	}
	return r.By
}

// RegistrarOf says who sends a request about an endpoint of a service, if that one may register it: where no identity is required,
// its address does, the same one at each EDS server. Home is as for FromOutside.
func RegistrarOf(r *http.Request, service string, home netip.Addr) (by Registrar, err error) {
	by.Remote = r.RemoteAddr
	id, known := auth.IdentityOf(r.Context())
	if !known {
		by.By, err = Name(r)
		if addr, e := netip.ParseAddr(by.By); e == nil {
			by.By = FromOutside(addr, home).String()
		}
		return by, err
	}
	may, named := id.MayRegister(service)
	if !may {
		return by, problem.Errorf(http.StatusForbidden, "%s may not register %q: name the service in the line of its token", id.Name, service)
	}
	by.Registered, by.Operator = fleet.Registered{By: id.Name, Named: named}, id.Role == auth.Operator
	return by, nil
}

// FromOutside returns an address by which other machines reach it too: 127.0.0.1 is one of each machine. Home is an address of the
// machine that is meant: for a request that comes over loopback, the one at which this EDS server gossips.
func FromOutside(addr, home netip.Addr) netip.Addr {
	if addr.IsLoopback() && !home.IsLoopback() {
		return home
	}
	return addr
}
