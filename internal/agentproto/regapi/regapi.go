// Package regapi has what the ports share at which programs register: those of EDS servers, and that of the agent of a machine,
// which passes on what it is asked. It says which paths these programs ask, and recognises requests that a page of another site
// has a browser send.
package regapi

import (
	"slices"
	"strings"
)

// RegisterPath is the beginning of the paths by which programs register.
const RegisterPath = "/register/"

// ConsulPaths are the beginnings of all paths of Consul's API.
var ConsulPaths = []string{
	"/v1/agent/", "/v1/catalog/", "/v1/connect/", "/v1/event/", "/v1/health/", "/v1/kv/", "/v1/query", "/v1/session/", "/v1/status/", "/v1/txn",
}

// IsConsul reports whether a path, encoded as it was sent, is one of Consul's API.
func IsConsul(path string) bool {
	return slices.ContainsFunc(ConsulPaths, func(prefix string) bool { return strings.HasPrefix(path, prefix) })
}
