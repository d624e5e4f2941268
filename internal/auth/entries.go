package auth

import (
	"errors"

	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// entries lists each client ID and each pair of ID and service. Package reload compares these lists to notice that a
// changed file has lost an entry, which may mean that it is only half written.
func (p *Policy) entries() (all []string) {
	for id, services := range p.services {
		all = append(all, id)
		for service := range services {
			all = append(all, id+"\n"+service)
		}
	}
	return all
}

// entries lists the token hashes, so that a reload can detect that one is missing.
func (t Tokens) entries() (all []string) {
	for _, e := range t.list {
		all = append(all, string(e.hash[:]))
	}
	return all
}

// checkNotEmpty returns a reload.Incomplete error if the policy has no entries.
func (p *Policy) checkNotEmpty() error {
	if len(p.services) > 0 {
		return nil
	}
	return &reload.Incomplete{
		Err: errors.New(`it has no entries: to deny every Envoy access to all services, write "*": []`),
	}
}
