package route

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/config/yamlfile"
)

// Rights says which routes services may claim. Nil allows all. It is immutable.
type Rights struct {
	Local   bool                      // without Hosts every claim counts: all members are on this machine
	HasKeys func(service string) bool // the members of a service have signed with its key
	Hosts   *HostPolicy               // nil: there is none
}

// signed reports whether the members of a service have proven that they are of it.
func (r *Rights) signed(service string) bool { return r != nil && r.HasKeys(service) }

// source returns why a service may claim a host, or else why not.
func (r *Rights) source(service, host string) (source Source, refused string) {
	own, named := ownRoute(service)
	isOwn := named > 0 && own.Host == host
	switch allowed := r != nil && r.Hosts.allows(service, host); {
	case isOwn && (service == host || r.signed(service) || allowed || !r.signed(host)):
		return Name, ""
	case r.signed(service):
		return Signed, ""
	case allowed:
		return Policy, ""
	case r.signed(host):
		return "", fmt.Sprintf("the host is that of service %s, which has a key in --service-keys", host)
	case r == nil || r.Local && r.Hosts == nil:
		return Member, ""
	}
	return "", fmt.Sprintf("%s has no key in --service-keys, and --route-policy does not allow it %s", service, host)
}

// HostPolicy lists the hosts that services may claim. It is immutable.
type HostPolicy struct{ hosts map[string][]string } // by service

// all stands for every service, and for every host.
const all = "*"

// ParseHostPolicy reads a policy, in YAML or JSON: for each service a list of hosts. "*.example.org"
// stands for all names below example.org, "*" for all hosts, and as a service for all services.
// With a reload.Incomplete error the policy can be used: of several documents, for example, the first counts.
func ParseHostPolicy(file []byte) (*HostPolicy, error) {
	lists, err := yamlfile.Lists(file, "hosts, such as shop: [shop.example.org]")
	if !reload.Usable(err) {
		return nil, err
	}
	p := &HostPolicy{make(map[string][]string, len(lists))}
	for _, l := range lists {
		service := l.Name.Value
		if service != all {
			if err := fleet.CheckService(service); err != nil {
				return nil, yamlfile.ErrorAt(l.Name, "%w", err)
			}
		}
		p.hosts[service] = nil // also an empty list is an entry
		for _, host := range l.Texts {
			if name := strings.TrimPrefix(host.Value, "*."); host.Value != all && !fleet.IsHostName(name) {
				return nil, yamlfile.ErrorAt(host, "service %q: %q is not a host: want one such as shop.example.org or *.example.org", service, host.Value)
			}
			p.hosts[service] = append(p.hosts[service], strings.ToLower(host.Value))
		}
	}
	return p, err
}

// Entries are the services of a policy, and each with its hosts.
func (p *HostPolicy) Entries() (all []string) {
	for service, hosts := range p.hosts {
		all = append(all, service)
		for _, host := range hosts {
			all = append(all, service+"\n"+host)
		}
	}
	return all
}

func (p *HostPolicy) allows(service, host string) bool {
	if p == nil {
		return false
	}
	matches := func(pattern string) bool {
		below, wild := strings.CutPrefix(pattern, "*")
		return pattern == host || wild && strings.HasSuffix(host, below)
	}
	return slices.ContainsFunc(p.hosts[service], matches) || slices.ContainsFunc(p.hosts[all], matches)
}
