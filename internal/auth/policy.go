package auth

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/config/yamlfile"
)

// everyService means all services in a policy.
const everyService = "*"

// Policy lists the services that each Envoy may read. It is immutable.
type Policy struct{ services map[string]map[string]bool } // by id

// parsePolicy reads a policy, in YAML or JSON: for each id, the SPIFFE id or common
// name of a client certificate or else a node id, the list of services that it may
// read. "*" is every service, and as an id it stands for those that are not listed.
// With a reload.Incomplete error the policy can be used: of several documents, for example, the first counts.
func parsePolicy(file []byte) (Policy, error) {
	lists, err := yamlfile.Lists(file, "services, such as envoy-1: [payments, users]")
	if !reload.Usable(err) {
		return Policy{}, err
	}
	p := Policy{make(map[string]map[string]bool, len(lists))}
	for _, l := range lists {
		id := l.Name.Value
		p.services[id] = make(map[string]bool, len(l.Texts))
		for _, service := range l.Texts {
			if service.Value != everyService {
				if err := fleet.CheckService(service.Value); err != nil {
					return Policy{}, yamlfile.Wrong(service, "%q: %w", id, err)
				}
			}
			p.services[id][service.Value] = true
		}
	}
	return p, err
}

// Allows reports whether id may read service; "*" as the service asks for all.
func (p Policy) Allows(id, service string) bool {
	list, ok := p.services[id]
	if !ok || id == "" {
		list = p.services["*"]
	}
	return list[service] || list[everyService]
}

// readPolicy returns the policy in a file.
func readPolicy(path string) (*Policy, error) {
	file, err := reload.ReadFile(path, maxFile)
	if err != nil {
		return nil, fmt.Errorf("--xds-policy: %w", err)
	}
	p, err := parsePolicy(file)
	if err == nil {
		err = p.checkEntries()
	}
	if err != nil {
		err = fmt.Errorf("--xds-policy %s: %w", path, err)
	}
	return &p, err
}

// FollowPolicy returns the policy in a file, which is reread when it changes: another pointer
// is another policy.
func FollowPolicy(path string, files *reload.Follower) (current func() *Policy, err error) {
	followed, err := reload.Follow(files, reload.Source[*Policy]{Paths: []string{path}, Entries: (*Policy).entries, Read: func() (*Policy, error) { return readPolicy(path) }})
	if err != nil {
		return nil, err
	}
	return followed.Get, nil
}
