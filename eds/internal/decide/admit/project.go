package admit

import (
	"github.com/rollcall-fleet/rollcall/eds/internal/override/project"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// projectResolver rejects the containers whose implicit name belongs to another Compose project.
type projectResolver struct {
	inProjects slicediff.Subset[fleet.Member]
	refusals   laterRefusals
}

// apply adds the rejections to r. recorded has the project that holds each service's name.
func (p *projectResolver) apply(r *Result, recorded map[string]string) {
	members := p.inProjects.Update(r.Members, fleet.CompareIDs, project.IsInProject)
	holders := project.Holders(members, recorded)
	var refused []*fleet.Member
	for _, m := range members {
		if reason := project.RefusalReason(m, holders); reason != "" && m.Quarantine == "" {
			quarantined := *m
			quarantined.Quarantine = reason
			refused = append(refused, &quarantined)
		}
	}
	p.refusals.add(r, Project, refused)
}
