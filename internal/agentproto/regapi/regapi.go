// Package regapi contains what is common to the HTTP ports on which applications register: the EDS server's port, and
// the agent's port, which forwards requests to an EDS server. It defines the registration paths and detects cross-site
// requests from browsers.
package regapi

import (
	"slices"
	"strings"
)

// RegisterPath is the prefix of the registration paths.
const RegisterPath = "/register/"

// ConsulPaths lists the path prefixes of Consul's API.
var ConsulPaths = []string{
	"/v1/agent/", "/v1/catalog/", "/v1/connect/", "/v1/event/", "/v1/health/",
	"/v1/kv/", "/v1/query", "/v1/session/", "/v1/status/", "/v1/txn",
	// rollcall does not implement these APIs. They are listed so that the response can say so.
	"/v1/acl/", "/v1/config", "/v1/coordinate/", "/v1/discovery-chain/", "/v1/internal/", "/v1/namespace",
	"/v1/operator/", "/v1/partition", "/v1/peering", "/v1/snapshot",
}

// IsConsul reports whether a path, still escaped as it was sent, belongs to Consul's API.
func IsConsul(path string) bool {
	return slices.ContainsFunc(ConsulPaths, func(prefix string) bool { return strings.HasPrefix(path, prefix) })
}
