package auth

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/config/yamlfile"
)

// everyService is the wildcard that matches all services in a policy.
const everyService = "*"

// Policy lists the services that each Envoy may read. It is immutable.
type Policy struct{ services map[string]map[string]bool } // Keyed by client ID, then by service.

// parsePolicy parses a policy in YAML or JSON. It maps each client ID to the services that the client may read. The ID
// is the SPIFFE ID or common name of the client certificate, or the node ID if there is no certificate. As a service,
// "*" matches all services. As an ID, it matches clients that are not listed.
//
// parsePolicy can return a usable policy together with an error, which is then a reload.Incomplete. For example, if the
// file has several documents, the first is used.
func parsePolicy(file []byte) (Policy, error) {
	// The second argument describes the expected lists in error messages.
	lists, err := yamlfile.Lists(file, "services, such as envoy-1: [payments, users]")
	if !reload.Usable(err) {
		return Policy{}, err
	}
	p := Policy{make(map[string]map[string]bool, len(lists))}
	for _, l := range lists {
		id := l.Name.Value
		p.services[id] = make(map[string]bool, len(l.Items))
		for _, service := range l.Items {
			if service.Value != everyService {
				if err := fleet.CheckService(service.Value); err != nil {
					return Policy{}, yamlfile.ErrorAt(service, "%q: %w", id, err)
				}
			}
			p.services[id][service.Value] = true
		}
	}
	return p, err
}

// Allows reports whether the client with the given ID may read the service. Pass "*" as the service to ask whether it
// may read every service.
func (p Policy) Allows(clientID, service string) bool {
	allowed, ok := p.services[clientID]
	if !ok || clientID == "" {
		allowed = p.services["*"]
	}
	return allowed[service] || allowed[everyService]
}

// readPolicy reads and parses a policy file.
func readPolicy(path string) (*Policy, error) {
	file, err := reload.ReadFile(path, maxFileSize)
	if err != nil {
		return nil, fmt.Errorf("--xds-policy: %w", err)
	}
	p, err := parsePolicy(file)
	if err == nil {
		err = p.checkNotEmpty()
	}
	if err != nil {
		err = fmt.Errorf("--xds-policy %s: %w", path, err)
	}
	return &p, err
}

// WatchPolicy loads a policy file and reloads it when it changes. The returned function gives the current policy.
// Callers can compare the pointers to detect a reload.
func WatchPolicy(path string, watcher *reload.Watcher) (current func() *Policy, err error) {
	watched, err := reload.Watch(watcher, reload.Source[*Policy]{
		Paths:   []string{path},
		Entries: (*Policy).entries,
		Read:    func() (*Policy, error) { return readPolicy(path) },
	})
	if err != nil {
		return nil, err
	}
	return watched.Get, nil
}
