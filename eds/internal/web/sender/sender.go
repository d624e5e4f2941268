// Package sender identifies the sender of an HTTP request, and decides which services and addresses that sender may
// register. The API and the registration handlers use it. The sender's address always comes from the connection, never
// from a header.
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

// Name returns the sender's name: the authenticated or claimed name if there is one, and otherwise the IP address.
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

// Address returns the source IP address of a request.
func Address(r *http.Request) (netip.Addr, error) {
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return netip.Addr{}, problem.Errorf(http.StatusBadRequest,
			"the source address of the request is unknown: register directly with the EDS server")
	}
	return from.Addr().Unmap().WithZone(""), nil
}

// CheckAddress returns an error unless a sender with the IP address senderIP may register addr. It may if addr has the
// sender's own IP address, if both addresses belong to this machine, or if addr is in one of the allowed networks.
func CheckAddress(senderIP netip.Addr, addr netip.AddrPort, allowed []netip.Prefix) error {
	if err := fleet.CheckAddr(addr); err != nil {
		return problem.Errorf(http.StatusBadRequest, "address: %v", err)
	}
	// isOnThisMachine is a function because it may have to list the network interfaces.
	isOnThisMachine := func() bool {
		if senderIP.IsLoopback() && localaddr.Has(addr.Addr()) {
			return true
		}
		return localaddr.IsAssigned(senderIP) && localaddr.IsAssigned(addr.Addr())
	}
	isOwn := addr.Addr() == senderIP || isOnThisMachine()
	if !isOwn && !slices.ContainsFunc(allowed, func(p netip.Prefix) bool { return p.Contains(addr.Addr()) }) {
		return problem.Errorf(http.StatusForbidden,
			"the request comes from %s, and an application may register its own address only: "+
				"if this is intended, pass --allow-address %s to the EDS servers", senderIP, addr.Addr())
	}
	return nil
}

// ResolveEndpoint translates addr, as given by the sender, into the address at which other machines reach the endpoint.
// It returns an error if the sender may not register that address, except that an operator may deregister any address.
// machineIP is this EDS server's own address, which replaces a loopback source address.
func ResolveEndpoint(
	r *http.Request,
	addr netip.AddrPort,
	machineIP netip.Addr,
	allowed []netip.Prefix,
) (netip.AddrPort, error) {
	from, err := Address(r)
	if err != nil {
		return addr, err
	}
	senderIP := ExternalAddr(from, machineIP)
	addr = netip.AddrPortFrom(ExternalAddr(addr.Addr(), senderIP), addr.Port())
	// The sender also owns the further addresses that its agent has proved to belong to its machine (see WithTunnel).
	if addr.Addr() == senderIP || hasProved(r, addr.Addr()) {
		from = addr.Addr() // Behind NAT, this address may not be on any local interface.
	}
	if id, _ := auth.IdentityOf(r.Context()); id.Role == auth.Operator && r.Method == http.MethodDelete {
		// Treat the operator as the owner of the address, so that the check passes.
		from = addr.Addr()
	}
	return addr, CheckAddress(from, addr, allowed)
}

// Registrar is the identity under which a sender registers and deregisters endpoints.
type Registrar struct {
	fleet.Registered
	Operator bool   // An operator may also act on other senders' registrations.
	Remote   string // The request's source address.
}

// DeregisterAs returns the name whose registrations r may remove. It returns "" for an operator, who may remove any.
func (r Registrar) DeregisterAs() string {
	if r.Operator {
		return ""
	}
	return r.By
}

// RegistrarOf returns the sender's identity, or an error if the sender may not register the service. Without
// authentication, the identity is the claimed name or else the sender's external IP address, so that it is the same on
// every EDS server. machineIP is this EDS server's own address, which replaces a loopback source address.
func RegistrarOf(r *http.Request, service string, machineIP netip.Addr) (registrar Registrar, err error) {
	registrar.Remote = r.RemoteAddr
	id, known := auth.IdentityOf(r.Context())
	if !known {
		registrar.By, err = Name(r)
		if addr, e := netip.ParseAddr(registrar.By); e == nil {
			registrar.By = ExternalAddr(addr, machineIP).String()
		}
		return registrar, err
	}
	allowed, named := id.MayRegister(service)
	if !allowed {
		return registrar, problem.Errorf(http.StatusForbidden,
			"%s may not register %q: add the service to its token's line in the token file", id.Name, service)
	}
	registrar.Registered, registrar.Operator = fleet.Registered{By: id.Name, Named: named}, id.Role == auth.Operator
	return registrar, nil
}

// ExternalAddr replaces a loopback address, which is useless to other machines, with machineIP, another address of the
// same machine. For a request that arrives over loopback, that is this EDS server's gossip address.
func ExternalAddr(addr, machineIP netip.Addr) netip.Addr {
	if addr.IsLoopback() && !machineIP.IsLoopback() {
		return machineIP
	}
	return addr
}
