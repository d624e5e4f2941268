package admit

import (
	"errors"
	"fmt"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/internal/auth/keyfile"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// maxPolicySize is the size limit of a route policy file, in bytes.
const maxPolicySize = 1 << 20

// watchFile loads the file at path and reloads it when it changes. It returns nil if path is empty.
func watchFile[T any](f *reload.Watcher, path string, s reload.Source[*T]) (*reload.Value[*T], error) {
	if path == "" {
		return nil, nil
	}
	s.Paths = []string{path}
	return reload.Watch(f, s)
}

// serviceKeyEntries lists each pair of service and key, plus "*" if services without a key are rejected.
func serviceKeyEntries(s *keyfile.Services) (all []string) {
	if s.All {
		all = append(all, "*")
	}
	for service, keys := range s.Keys {
		for _, key := range keys {
			all = append(all, service+"\n"+string(key))
		}
	}
	return all
}

// CheckFiles returns an error if either file cannot be read or parsed. An empty path is skipped.
func CheckFiles(serviceKeys, routePolicy string) error {
	var keys, hosts error
	if serviceKeys != "" {
		_, keys = keyfile.ReadServices(serviceKeys)
	}
	if routePolicy != "" {
		_, hosts = readHostPolicy(routePolicy)
	}
	return errors.Join(keys, hosts)
}

func readHostPolicy(path string) (*route.HostPolicy, error) {
	text, err := reload.ReadFile(path, maxPolicySize)
	if err != nil {
		return nil, fmt.Errorf("--route-policy: %w", err)
	}
	p, err := route.ParseHostPolicy(text)
	if err == nil && len(p.Entries()) == 0 {
		err = &reload.Incomplete{Err: errors.New(`it has no entry: if no service may claim a host, write "*": []`)}
	}
	if err != nil {
		err = fmt.Errorf("--route-policy %s: %w", path, err)
	}
	return p, err
}

// currentPermissions returns which routes services may claim. It returns a new pointer after the file of service keys
// or the route policy has changed.
func (a *Admission) currentPermissions() *route.Permissions {
	keys, hosts := a.keys.Get(), a.hosts.Get()
	if a.routePermissions == nil || a.permissionKeys != keys || a.routePermissions.Hosts != hosts {
		a.permissionKeys, a.routePermissions = keys, &route.Permissions{Local: a.gate.opts.OnLoopback,
			Hosts: hosts, HasKeys: func(service string) bool {
				signed, _ := keys.KeysFor(service)
				return len(signed) > 0
			}}
	}
	return a.routePermissions
}
