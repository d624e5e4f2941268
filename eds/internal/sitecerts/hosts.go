package sitecerts

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
)

// isPublicCA reports whether the CA at a directory URL is known to certify only names on the internet.
func isPublicCA(directory string) bool {
	u, err := url.Parse(directory)
	return err == nil && strings.HasSuffix(u.Hostname(), ".letsencrypt.org")
}

// isPrivateName reports whether host is below a domain that is reserved, or commonly used, for private networks.
func isPrivateName(host string) bool {
	topLevel := host[strings.LastIndex(host, ".")+1:]
	return slices.Contains([]string{
		"arpa", "consul", "corp", "example", "home", "internal", "invalid", "lan", "local", "localdomain", "localhost", "test",
	}, topLevel)
}

// certifiableHosts returns the sorted hosts that have a route on the HTTPS listeners, and that the CA at directory could
// certify with an HTTP challenge. A service's own name is left out, because it is meant for internal callers, and a
// certificate would publish it and make it reachable from outside.
func certifiableHosts(table *route.Table, directory string) (hosts []string) {
	isPublic := isPublicCA(directory)
	for _, rule := range publicRules(table) {
		isRefused := isPublic && isPrivateName(rule.Host)
		if route.IsDomain(rule.Host) && !isRefused && rule.Source != route.ServiceName {
			hosts = append(hosts, rule.Host)
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// hostsInUse returns the hosts that an operator has routed, or that a running service claims.
func hostsInUse(table *route.Table) map[string]bool {
	hosts := make(map[string]bool)
	for _, rule := range publicRules(table) {
		if !rule.IsAbandoned {
			hosts[rule.Host] = true
		}
	}
	return hosts
}

func publicRules(table *route.Table) []route.Rule {
	if table == nil {
		return nil
	}
	return cmp.Or(table.Public, table).Rules
}
