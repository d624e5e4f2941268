package replace

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
)

func TestWayBackRepeatsTheCommandWithThePreviousImage(t *testing.T) {
	old := containers.Info{
		ImageID: "sha256:0123456789abcdef", ImageName: "shop:1", Labels: map[string]string{containers.ComposeServiceLabel: "web"},
	}
	for _, tt := range []struct{ args, newName, want string }{
		{
			"--settle 9s --allow-mount /up -- sudo docker run -d -p 80 shop:2 serve", "shop:2",
			"run: rollcall replace shop --allow-mount /up --settle 0s -- sudo docker run -d -p 80 0123456789ab serve",
		},
		{
			"-- docker run -d --pull always shop:1", "shop:1",
			"run: rollcall replace shop --settle 0s -- docker run -d --pull always --pull=never 0123456789ab",
		},
		{"-- ./start", "shop:2", "make the command start the image 0123456789ab, and run: rollcall replace shop --settle 0s -- ./start"},
		{"--compose", "shop:1", "run: docker tag 0123456789ab shop:1 && rollcall replace shop --compose --settle 0s"},
		{"--compose", "shop:2", "give web the image shop:1 again (its ID is 0123456789ab), and run: rollcall replace shop --compose --settle 0s"},
	} {
		var out strings.Builder
		_, command, hasCommand := strings.Cut(tt.args, "-- ")
		o := Options{Args: strings.Fields("replace shop " + tt.args), Command: strings.Fields(command), Out: &out}
		step := swap{old, containers.Info{ImageID: "sha256:f", ImageName: tt.newName}}
		r := &replacer{Options: o, starter: &composeStarter{Options: o}, done: []swap{step, step, {fresh: step.fresh}}}
		if hasCommand {
			r.starter = commandStarter{o}
		}
		r.printWayBack()
		if want := "to go back, " + tt.want + "\n"; out.String() != want {
			t.Errorf("with %s it prints\n%swant\n%s", tt.args, &out, want)
		}
	}
}

func TestWayBackNamesWhatComposeWouldDoInstead(t *testing.T) {
	s := composeStarterWith(t, `"web":{"pull_policy":"always"}`)
	s.dependencies = []dependency{{name: "db"}, {name: "migrate", isJob: true}}
	old := containers.Info{ImageID: "sha256:1", ImageName: "shop", Labels: map[string]string{containers.ComposeServiceLabel: "web"}}
	assertText(t, "the way back", s.wayBack(old, old),
		"take migrate out of depends_on unless it can run again, remove pull_policy: always from web, and run: docker tag")
}
