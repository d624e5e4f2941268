package ledger

import "slices"

// Restriction says which clients get no endpoints of a service. Package resources enforces it, and the ledger explains it.
type Restriction struct{ NeedsLogin, IsInternal bool }

// The reasons why a client gets no endpoints of a restricted service. Each ends with the remedy.
const (
	deniedOverTCP   = "a login is required, which a --tcp port cannot check; remove that --tcp entry, or the login"
	deniedProxyless = "a login is required, which a proxyless gRPC client cannot check; " +
		"call through an Envoy under `rollcall envoy run --dynamic`, or remove the login"
	deniedOwnName = "a login is required, which --service and routes of your own do not check; " +
		"use `rollcall envoy run --dynamic`, or subscribe to SERVICE/login if this Envoy checks logins itself"
	deniedPublic = "a public Envoy gets no internal service; remove it from this Envoy's --service flag or clusters, " +
		"and call it through an Envoy that is not public"
)

// SetRestrictions replaces the restrictions of all services. It retains the map.
func (l *Ledger) SetRestrictions(byService map[string]Restriction) { l.restrictions.Store(&byService) }

// SetLoginNames records the services that the client requests under their login name. The value is true if it requests the
// service's own name too. It retains the map.
func (c *Account) SetLoginNames(services map[string]bool) { c.loginNames.Store(&services) }

// usesOnlyLoginName reports whether the client requests a service under its login name, and not under its own.
func (c *Account) usesOnlyLoginName(service string) bool {
	names := c.loginNames.Load()
	if names == nil {
		return false
	}
	usesOwnName, usesLoginName := (*names)[service]
	return usesLoginName && !usesOwnName
}

// explainRestrictions sets Progress.Denied where a client needs endpoints that it does not get. acks is parallel to clients.
func (l *Ledger) explainRestrictions(clients []Client, acks []*Acks) {
	restrictions := l.restrictions.Load()
	if restrictions == nil || len(*restrictions) == 0 {
		return
	}
	// An Envoy may take its clusters and its endpoints on separate streams, which share their connection.
	takesAllClusters := make(map[[2]string]bool)
	for _, c := range clients {
		if c.All {
			takesAllClusters[[2]string{c.Node, c.Peer}] = true
		}
	}
	for i := range clients {
		c := &clients[i]
		choosesServices := !takesAllClusters[[2]string{c.Node, c.Peer}]
		for j := range c.Services {
			p := &c.Services[j]
			if r, isRestricted := (*restrictions)[p.Name]; isRestricted && p.Denied == "" {
				p.Denied = r.explain(p.Name, c, acks[i].client, choosesServices)
			}
		}
	}
}

// explain returns why a client lacks the endpoints of a service, or "". The first row that matches applies:
//
//	The client                                                    Reason
//	forwards TCP connections to a protected service               deniedOverTCP
//	takes all clusters, and so subscribes to what it may not use  none
//	is public, and the service is internal                        deniedPublic
//	does not request a protected service under its own name       none
//	is any other                                                  deniedProxyless or deniedOwnName
func (r Restriction) explain(service string, c *Client, account *Account, choosesServices bool) string {
	forwardsTCP := slices.Contains(c.TCPServices, service)
	switch {
	case r.NeedsLogin && forwardsTCP:
		return deniedOverTCP
	case !choosesServices:
		return ""
	case r.IsInternal && c.Public && !forwardsTCP:
		return deniedPublic
	case !r.NeedsLogin || account.usesOnlyLoginName(service):
		return ""
	case account.Proxyless.Load():
		return deniedProxyless
	default:
		return deniedOwnName
	}
}
