package project_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/project"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestOnlyTheFirstProjectGetsAnImplicitName(t *testing.T) {
	for name, c := range map[string]struct {
		// The projects of the members of backend, in the order of their starts. "=" marks a name that a label spells out,
		// and "!" a member that is refused for another reason.
		members, recorded, wantRefused string
	}{
		"two projects":                     {members: "shop blog", wantRefused: "blog"},
		"replicas of one project":          {members: "shop shop"},
		"the holder was recreated":         {members: "blog shop", recorded: "shop", wantRefused: "blog"},
		"the holder is stopped":            {members: "blog", recorded: "shop", wantRefused: "blog"},
		"the first has spelled it out":     {members: "=shop blog", wantRefused: "blog"},
		"the second has spelled it out":    {members: "shop =blog", recorded: "shop"},
		"the first is not part of Compose": {members: "= blog"},
		"the first is refused anyway":      {members: "!shop blog wiki", wantRefused: "shop wiki"},
	} {
		t.Run(name, func(t *testing.T) {
			var members []*fleet.Member
			for i, word := range strings.Fields(c.members) {
				m := &fleet.Member{Service: "backend", Project: strings.TrimLeft(word, "=!"), Started: time.Unix(int64(i), 0)}
				m.IsNameImplicit = word[0] != '='
				if word[0] == '!' {
					m.Quarantine = "unsigned"
				}
				members = append(members, m)
			}
			recorded := map[string]string{"other": "other"}
			if c.recorded != "" {
				recorded["backend"] = c.recorded
			}
			reversed := slices.Clone(members)
			slices.Reverse(reversed)
			holders := project.Holders(reversed, recorded)
			var refused []string
			for _, m := range members {
				if project.RefusalReason(m, holders) != "" {
					refused = append(refused, m.Project)
				}
			}
			if got := strings.Join(refused, " "); got != c.wantRefused {
				t.Errorf("the refused projects are %q, want %q", got, c.wantRefused)
			}
		})
	}
}
