package resources

import (
	"maps"
	"slices"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

// Spelling records under which names a client has requested its services. It can use a service's own name, its login name
// (see envoyconfig.LoginCluster), or both. The cache and the ledger know only the own name.
//
// The keys are the services that were requested under their login name. The value is true if the own name was requested
// too. A Spelling is never modified, and is nil for most clients.
type Spelling map[string]bool

// NameChoice says under which of its two names a service is requested.
type NameChoice struct{ Own, Login bool }

// Of returns the names under which a subscribed service was requested.
func (s Spelling) Of(service string) NameChoice {
	own, login := s[service]
	return NameChoice{Own: own || !login, Login: login}
}

// CountNames returns the number of names under which the subscribed services were requested.
func (s Spelling) CountNames(subscribed Names) int {
	count := len(subscribed)
	for _, hasOwnName := range s {
		if hasOwnName {
			count++
		}
	}
	return count
}

func isLoginName(name string) bool { return envoyconfig.ServiceOf(name) != name }

// SpellingOf splits a complete list of requested names into their services and their spelling.
func SpellingOf(names []string) (services []string, spelling Spelling) {
	spelling, services, _ = spelling.Change(nil, names, nil)
	return services, spelling
}

// Change adds names to the subscribed services and then drops names, as a delta request does. It returns the new spelling,
// the services of the added names, and the services that have no name left.
func (s Spelling) Change(subscribed Names, add, drop []string) (next Spelling, added, dropped []string) {
	isConcerned := func(name string) bool { return isLoginName(name) || s.Of(name).Login }
	if !slices.ContainsFunc(add, isConcerned) && !slices.ContainsFunc(drop, isConcerned) {
		return s, add, drop
	}
	choices := make(map[string]NameChoice, len(add)+len(drop))
	set := func(name string, isRequested bool) (service string) {
		service = envoyconfig.ServiceOf(name)
		choice, isSet := choices[service]
		if !isSet && subscribed.Has(service) {
			choice = s.Of(service)
		}
		if service == name {
			choice.Own = isRequested
		} else {
			choice.Login = isRequested
		}
		choices[service] = choice
		return service
	}
	for _, name := range add {
		added = append(added, set(name, true))
	}
	for _, name := range drop {
		set(name, false)
	}
	next = make(Spelling, len(s))
	maps.Copy(next, s)
	for service, choice := range choices {
		delete(next, service)
		if choice.Login {
			next[service] = choice.Own
		} else if !choice.Own {
			dropped = append(dropped, service)
		}
	}
	slices.Sort(added)
	return next, slices.Compact(added), dropped
}

// Differences returns the services that are spelled differently in the two spellings.
func (s Spelling) Differences(other Spelling) (services []string) {
	for _, spelling := range []Spelling{s, other} {
		for service := range spelling {
			if s.Of(service) != other.Of(service) {
				services = append(services, service)
			}
		}
	}
	return services
}

// KeyByService rewrites the versions that a delta client has connected with, so that each key is a service. A client that
// requests both names has a version of the service only if it has that version under both.
func (s Spelling) KeyByService(versions map[string]string) {
	for service, hasOwnName := range s {
		loginName := envoyconfig.LoginCluster(service)
		version, hasVersion := versions[loginName]
		delete(versions, loginName)
		if hasVersion && (!hasOwnName || versions[service] == version) {
			versions[service] = version
		} else {
			delete(versions, service)
		}
	}
}
