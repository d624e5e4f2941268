package auth

import (
	"errors"

	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// entries are the ids of a policy, and each with its services.
func (p *Policy) entries() (all []string) {
	for id, list := range p.services {
		all = append(all, id)
		for service := range list {
			all = append(all, id+"\n"+service)
		}
	}
	return all
}

// entries are the tokens, by their hashes.
func (t Tokens) entries() (all []string) {
	for _, e := range t.list {
		all = append(all, string(e.hash[:]))
	}
	return all
}

// checkEntries returns a reload.Incomplete error for a policy without an entry.
func (p *Policy) checkEntries() error {
	if len(p.services) > 0 {
		return nil
	}
	return &reload.Incomplete{Err: errors.New(`it has no entry: if no Envoy may read any service, write "*": []`)}
}
