package override

import "time"

// A project claim says which Compose project has a service's name (see package project). It is stored as the claim
// record of a route that no service can have, with its contents in Extra and no target. A 0.10.0 server replicates such a
// record unchanged and ignores it, whereas it would reject a new kind of key.
const (
	projectClaimHost = "compose-project.invalid"
	claimedService   = "service"
	claimingProject  = "project"
)

func projectClaimKey(service string) Key {
	return Key{Route: projectClaimHost + "/" + Key{Service: service}.ID(), Endpoint: ClaimKey}
}

// ProjectClaims returns the project that has each service's name. The map stays the same until a record changes, and
// callers must not modify it.
func (s *Store) ProjectClaims() map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.projects == nil {
		s.projects = make(map[string]string)
		for r := range s.records.Values() {
			if project := r.Extra[claimingProject]; r.Kind() == KindClaim && project != "" {
				s.projects[r.Extra[claimedService]] = project
			}
		}
	}
	return s.projects
}

// RecordProjects stores which project has each service's name, given a map from service to project. It refreshes a record
// that is old, and never replaces the record of another project.
func (s *Store) RecordProjects(projects map[string]string) error {
	_, err := s.write(func(b *batch) error {
		for service, project := range projects {
			k := projectClaimKey(service)
			if !b.get(k).needsProjectClaim(project, b.now) {
				continue
			}
			if _, err := b.create(Override{
				Key:     k,
				Revoked: true,
				Extra:   map[string]string{claimedService: service, claimingProject: project},
				Actor:   SystemActor,
			}); err != nil {
				return err
			}
		}
		return nil
	})
	return err
}

func (o Override) needsProjectClaim(project string, now time.Time) bool {
	holder := o.Extra[claimingProject]
	needsRefresh := holder == project && o.NeedsRefresh(now)
	return holder == "" || needsRefresh
}
