package route

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/config/yamlfile"
)

// Permissions says which routes a service may claim, that is, ask to receive the traffic of. It keeps one service from
// taking over another's host. A nil value allows every claim. It is immutable.
type Permissions struct {
	// All members are on this machine, so every claim is allowed unless Hosts is set.
	Local   bool
	HasKeys func(service string) bool // Reports whether the service's members must sign with a service key.
	Hosts   *HostPolicy               // Nil if there is no route policy.
}

// isSigned reports whether a service's members have proved with a key that they belong to it.
func (r *Permissions) isSigned(service string) bool { return r != nil && r.HasKeys(service) }

// source returns the grounds on which a service may claim a host, or else the reason why it may not.
func (r *Permissions) source(service, host string) (source Source, rejection string) {
	own, nameMatch := nameRoute(service)
	isOwn := nameMatch > 0 && own.Host == host
	allowed := r != nil && r.Hosts.allows(service, host)
	switch {
	case isOwn && service == host:
		return ServiceName, ""
	// A name such as Shop also gets the host shop, unless the service shop has a key and Shop has neither a key nor
	// permission from the policy.
	case isOwn && (r.isSigned(service) || allowed):
		return ServiceName, ""
	case isOwn && !r.isSigned(host):
		return ServiceName, ""
	case r.isSigned(service):
		return Signed, ""
	case allowed:
		return Policy, ""
	// The host is also the name of a service, and that service has a key.
	case r.isSigned(host):
		return "", fmt.Sprintf("the host is that of service %s, which has a key in --service-keys", host)
	case r.allowsAll():
		return Member, ""
	}
	return "", fmt.Sprintf("--route-policy does not allow the host %s for this service; on every EDS server, "+
		"add the host to that file or run `rollcall init --domain DOMAIN`", host)
}

// allowsAll reports whether claims need no permission.
func (r *Permissions) allowsAll() bool { return r == nil || (r.Local && r.Hosts == nil) }

// grants reports whether the operator lets a service use a host, regardless of the service's name and key.
func (r *Permissions) grants(service, host string) bool {
	return r.allowsAll() || r.Hosts.allows(service, host)
}

// publicRejection returns why outside callers may not reach a service at the host that matches its name, or "" if they
// may. A member chooses its service's name freely, and a name with a dot could be an IP address or be covered by a
// wildcard certificate. Such a name therefore needs the same permission as a claim.
func (r *Permissions) publicRejection(service, host string) string {
	if !strings.Contains(host, ".") || r.isSigned(service) || r.grants(service, host) {
		return ""
	}
	return fmt.Sprintf("a service needs permission to use its name as a public host: allow the host in --route-policy, "+
		"give the service a key in --service-keys, or run rollcall route set %s %s", host, service)
}

// HostPolicy lists the hosts that services may claim. It is immutable.
type HostPolicy struct{ hosts map[string][]string } // Host patterns by service.

// wildcard matches every service or every host.
const wildcard = "*"

// ParseHostPolicy parses a YAML or JSON map from services to lists of hosts. The host "*.example.org" matches all names
// below example.org, and "*" matches any host or any service. The policy is still usable if the error is a
// reload.Incomplete, for example when the file has several documents and only the first was read.
func ParseHostPolicy(file []byte) (*HostPolicy, error) {
	lists, err := yamlfile.Lists(file, "hosts, such as shop: [shop.example.org]")
	if !reload.Usable(err) {
		return nil, err
	}
	p := &HostPolicy{make(map[string][]string, len(lists))}
	for _, l := range lists {
		service := l.Name.Value
		if service != wildcard {
			if err := fleet.CheckService(service); err != nil {
				return nil, yamlfile.ErrorAt(l.Name, "%w", err)
			}
		}
		p.hosts[service] = nil // An empty list still counts as an entry.
		for _, host := range l.Items {
			if name := strings.TrimPrefix(host.Value, "*."); host.Value != wildcard && !fleet.IsHostName(name) {
				return nil, yamlfile.ErrorAt(host, "service %q: %q is not a host: want one such as shop.example.org "+
					"or *.example.org", service, host.Value)
			}
			p.hosts[service] = append(p.hosts[service], strings.ToLower(host.Value))
		}
	}
	return p, err
}

// Entries returns one string for each service and one for each pair of service and host, so that policies can be
// compared.
func (p *HostPolicy) Entries() (all []string) {
	for service, hosts := range p.hosts {
		all = append(all, service)
		for _, host := range hosts {
			all = append(all, service+"\n"+host)
		}
	}
	return all
}

// Hosts returns the host patterns by service, or nil if p is nil. The caller must not change them.
func (p *HostPolicy) Hosts() map[string][]string {
	if p == nil {
		return nil
	}
	return p.hosts
}

func (p *HostPolicy) allows(service, host string) bool {
	if p == nil {
		return false
	}
	matches := func(pattern string) bool {
		below, wild := strings.CutPrefix(pattern, "*")
		isBelow := wild && strings.HasSuffix(host, below)
		return pattern == host || isBelow
	}
	return slices.ContainsFunc(p.hosts[service], matches) || slices.ContainsFunc(p.hosts[wildcard], matches)
}
