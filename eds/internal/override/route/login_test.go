package route_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestSplitRouteSendsNoRequestPastAServicesLogin(t *testing.T) {
	for name, tt := range map[string]struct {
		small, large string // The forward_auth of the services with the weights 5 and 95.
		want, note   string
		targets      []string
	}{
		"only the large one": {large: "gate/a", want: "gate/a", targets: []string{"large", "small"}, note: "small gets the forward-auth of large"},
		"only the small one": {small: "gate/a", want: "gate/a", targets: []string{"large", "small"}, note: "large gets the forward-auth of small"},
		"the same":           {small: "gate/a", large: "gate/a", want: "gate/a", targets: []string{"large", "small"}},
		"different ones":     {small: "gate/a", large: "gate/b", want: "gate/b", targets: []string{"large"}, note: "small gets no requests"},

		"the small one requires one": {small: "required", large: "gate/a", want: "gate/a", targets: []string{"large", "small"}, note: "small gets the"},
		"the large one requires one": {small: "gate/a", large: "required", want: "gate/a", targets: []string{"large", "small"}, note: "large gets the"},
		"required, but not set":      {small: "required", want: "required", targets: []string{"large", "small"}, note: "large gets the"},
	} {
		t.Run(name, func(t *testing.T) {
			site := fleet.Route{Host: "example.org", Prefix: "/"}
			table := route.Resolve(route.Input{
				Services: []route.Service{
					{Name: "large", Alive: true, Settings: fleet.HTTPSettings{ForwardAuth: tt.large}},
					{Name: "small", Alive: true, Settings: fleet.HTTPSettings{ForwardAuth: tt.small}},
				},
				Operator: []route.Rule{{Route: site, To: []route.Target{{Service: "large", Weight: 95}, {Service: "small", Weight: 5}}}},
			})
			rule := table.Rules[slices.IndexFunc(table.Rules, func(r route.Rule) bool { return r.Route == site })]
			var targets []string
			for _, to := range rule.To {
				targets = append(targets, to.Service)
			}
			hasNote := strings.Contains(rule.SettingsNote, tt.note) && (rule.SettingsNote == "") == (tt.note == "")
			if rule.Settings.ForwardAuth != tt.want || !slices.Equal(targets, tt.targets) || !hasNote {
				t.Errorf("got the login %q for %q, with the note %q", rule.Settings.ForwardAuth, targets, rule.SettingsNote)
			}
		})
	}
}
