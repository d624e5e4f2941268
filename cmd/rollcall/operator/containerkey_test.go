package operator

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// container returns a running container of the service web.
func container(id, key string, port uint16) *fleet.Member {
	m := member(id, "web", port)
	m.Endpoint.Tags["container"], m.Endpoint.Tags["machine"], _ = strings.Cut(key, "@")
	m.Registered = fleet.Registered{By: "agent", Watched: true}
	return m
}

func (r *testAPI) assertOverridden(want ...string) {
	r.Helper()
	var got []string
	for _, o := range r.overrides() {
		got = append(got, o.Host)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		r.Errorf("there are overrides for %q, want %q", got, want)
	}
}

// assertWarns runs a command, and checks its standard error.
func (r *testAPI) assertWarns(command, want string) {
	r.Helper()
	if _, stderr := r.typeLine(command); strings.Count(stderr, want) != 1 {
		r.Errorf("rollcall %s printed %q, want %q once", command, stderr, want)
	}
}

func TestOverrideByNameIsStoredForTheContainer(t *testing.T) {
	r := newTestAPIWith(t, container(firstID, "db-1@m1", 8081), container(secondID, "app@m1", 8082), container(otherID, "app@m2", 8083))
	r.assertWarns("drain web db-1", "even if it is restarted or recreated; to bring it back, run: rollcall undrain web db-1@m1")
	r.runSteps(
		step{"drain web app", cli.ExitUsage, "2 containers are called app: name one of app@m1, app@m2"},
		step{"why web app", cli.ExitUsage, "name one of app@m1, app@m2"},
		step{"why web app@m2", 0, "127.0.0.1:8083"},
		step{"drain web app@m3", cli.ExitNotFound, `service "web" has no container "app@m3"`},
		step{"weight web app@m2 7", 0, "web app@m2: weight 7"},
		step{"services", 0, "2 of 3"},
	)
	r.assertOverridden("app@m2", "db-1@m1")

	file := filepath.Join(t.TempDir(), "fleet.yaml")
	if err := os.WriteFile(file, []byte(r.mustRun("export")), 0o600); err != nil {
		t.Fatal(err)
	}
	r.mustRun("undo", "web", "127.0.0.1:8083")
	r.mustRun("undrain", "127.0.0.1")
	r.assertOverridden()
	r.mustRun("apply", "-f", file)
	r.assertOverridden("app@m2", "db-1@m1")
}

func TestUndrainClearsTheProcessTheAddressAndTheContainer(t *testing.T) {
	names := []string{firstID, "127.0.0.1:8081", "app"}
	r := newTestAPIWith(t, container(firstID, "app@m1", 8081), member(secondID, "web", 8082))
	for _, command := range []string{"undrain", "undo"} {
		for _, undrained := range names {
			for _, name := range names {
				r.mustRun("drain", "web", name)
			}
			r.assertOverridden("127.0.0.1:8081", firstID, "app@m1")
			r.mustRun(command, "web", undrained)
			r.assertOverridden()
		}
	}
	r.mustRun("weight", "web", "127.0.0.1:8081", "5")
	r.mustRun("weight", "web", "app", "auto")
	r.assertOverridden()
}

func TestOverrideOfAContainerThatIsNotRunningIsFoundByItsName(t *testing.T) {
	r := newTestAPI(t)
	r.assertWarns("drain web app@m1 --ahead", `has no container app@m1: the override will apply once it registers`)
	r.runSteps(step{"undrain web app", 0, "drain revoked"})
	r.assertOverridden()
}

func TestEndpointWithItsOwnContainerTagsIsOverriddenByAddress(t *testing.T) {
	forged := container(firstID, "app@m1", 8081)
	forged.Registered = fleet.Registered{}
	r := newTestAPIWith(t, forged, member(secondID, "web", 8082))
	r.mustRun("drain", "web", "app@m1", "--ahead")
	r.assertOverridden("127.0.0.1:8081")
}

func TestPinHasTheTagsOfAContainerUnlessAnAddressHasLostIt(t *testing.T) {
	unconfirmed, forged := container(secondID, "lost@m1", 8082), container(otherID, "forged@m1", 8083)
	unconfirmed.Registered.Unconfirmed = true
	forged.Registered = fleet.Registered{}
	r := newTestAPIWith(t, container(uuid.NewString(), "app@m1", 8081), unconfirmed, forged)
	for name, want := range map[string]string{
		"app": "app@m1", "127.0.0.1:8081": "app@m1", "lost": "lost@m1", "127.0.0.1:8082": "", "127.0.0.1:8083": "",
	} {
		r.mustRun("pin", "web", name, "--yes")
		if tags := r.overrides()[0].Hosts[0].Tags.Further; agentproto.ContainerKey(tags) != want || tags["version"] != "2" {
			t.Errorf("a pin of %s has the tags %v, want those of %q", name, tags, want)
		}
		r.mustRun("unpin", "web", "--yes")
	}
	r.assertWarns("force web lost", "if the container still answers there, you can replace all other endpoints with it: rollcall pin web 127.0.0.1:8082")
	r.assertWarns("merge web app", "the list stays with the address 127.0.0.1:8081, not with the container app@m1")
}

func TestNameMeansTheListedContainerAfterAMoveToAnotherMachine(t *testing.T) {
	lost := container(secondID, "app@m1", 8082)
	lost.Liveness, lost.Registered.Refused, lost.Since = fleet.Dead, true, time.Now()
	r := newTestAPIWith(t, container(firstID, "app@m2", 8081), lost, member(otherID, "web", 8083))
	r.mustRun("drain", "web", "app")
	r.mustRun("undrain", "web", "app")
	r.assertOverridden()

	r.mustRun("drain", "web", "app@m1")
	r.mustRun("drain", "web", "app")
	r.assertOverridden("app@m1", "app@m2")
	r.runSteps(step{"undrain web app", cli.ExitUsage, "name one of app@m1, app@m2"})
}

func TestNameOfAPinnedContainerDoesNotMeanTheNextOwnerOfItsPort(t *testing.T) {
	r := newTestAPIWith(t, container(firstID, "successor@m1", 8081))
	file := filepath.Join(t.TempDir(), "fleet.yaml")
	pin := `services: {web: {pin: {hosts: [{ip_address: 127.0.0.1, port: 8081, tags: {container: app, machine: m1}}]}}}`
	if err := os.WriteFile(file, []byte(pin), 0o600); err != nil {
		t.Fatal(err)
	}
	r.mustRun("apply", "-f", file, "--yes")
	r.runSteps(step{"drain web app --yes", cli.ExitNotFound, `has no container "app@m1"`})
	r.mustRun("drain", "web", "app", "--ahead")
	r.assertOverridden("", "app@m1")
}

func TestPinningAContainerAgainStoresTheNewNameOfItsMachine(t *testing.T) {
	r := newTestAPIWith(t, container(firstID, "app@m2", 8081))
	file := filepath.Join(t.TempDir(), "fleet.yaml")
	pin := `services: {web: {pin: {hosts: [{ip_address: 127.0.0.1, port: 8081, tags: {container: app, machine: m1}}]}}}`
	if err := os.WriteFile(file, []byte(pin), 0o600); err != nil {
		t.Fatal(err)
	}
	r.mustRun("apply", "-f", file, "--yes")
	r.mustRun("pin", "web", "app", "--yes")
	if got := agentproto.ContainerKey(r.overrides()[0].Hosts[0].Tags.Further); got != "app@m2" {
		t.Errorf("the pin follows %q, want app@m2", got)
	}
}

func TestListedEntryIsOutdatedOnlyIfItsContainerRunsAtItsAddressOnARenamedMachine(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(entry, running *client.Host)
		want   bool
	}{
		"the machine was renamed":        {func(_, _ *client.Host) {}, true},
		"the machine has the same name":  {func(entry, running *client.Host) { running.Tags = entry.Tags }, false},
		"the container has another port": {func(_, running *client.Host) { running.Port++ }, false},
		"another container has the port": {func(_, running *client.Host) { running.Tags.Further["container"] = "blog" }, false},
		"both are only listed":           {func(_, running *client.Host) { running.ID = "" }, false},
		"both are registered":            {func(entry, _ *client.Host) { entry.ID = "2" }, false},
	} {
		var entry client.Host
		entry.IPAddress, entry.Port = netip.MustParseAddr("10.0.0.7"), 80
		running := entry
		running.ID = "1"
		entry.Tags.Further = map[string]string{"container": "shop", "machine": "old"}
		running.Tags.Further = map[string]string{"container": "shop", "machine": "new"}
		tt.change(&entry, &running)
		if got := hasFormerMachineName(entry, "shop", []client.Host{entry, running}); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestRevocationWarnsOfTheMachinesDrainedContainers(t *testing.T) {
	survey := revocationSurvey{overrides: []client.Override{
		{ID: "1", Service: "web", Host: "app@m1", State: client.Drain},
		{ID: "2", Service: "web", Host: "app@m2", State: client.Drain},
	}}
	got := survey.warnings(client.Machine{Name: "m1", Address: "10.0.0.5"})
	if len(got) != 1 || !strings.HasPrefix(got[0], "web app@m1 stays drained") {
		t.Errorf("the warnings are %q", got)
	}
}

func TestWhyExplainsAContainerThatItsServiceNoLongerLists(t *testing.T) {
	stopped := container(secondID, "app@m1", 8082)
	stopped.Liveness = fleet.Left
	r := newTestAPIWith(t, member(firstID, "web", 8081), stopped)
	c, err := client.New(client.Options{Servers: []string{r.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if why, err := c.Why(t.Context(), "web", "app@m1"); err != nil || why.Value.ID != secondID {
		t.Errorf("the answer is %+v, %v", why.Value, err)
	}
}
