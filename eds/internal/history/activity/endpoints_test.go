package activity_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/history/activity"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

func TestCrashesAndLoneStartsAndStopsAreListedAtTheirOwnTimes(t *testing.T) {
	for name, s := range map[string]scenario{
		"a stop, a crash and its restart": {[]process{
			{"web", "", 1, "0 healthy 1011 draining 1012 left"}, {"web", "", 1, "1 healthy 1027 dead"}, {"web", "", 1, "2 healthy"},
			{"web", "", 1, "1032 healthy"},
		}, []string{"restart web 1032-1032: 1 []>", "1027 1 crashed", "1011 1 stopped", "0 3 started"}},
		"a stop long after a crash and its restart": {[]process{
			{"web", "", 1, "0 healthy 1011 left"}, {"web", "", 1, "1 healthy 1027 dead"}, {"web", "", 1, "2 healthy 2000 left"},
			{"web", "", 1, "1032 healthy"},
		}, []string{"restart web 1032-1032: 1 []>", "2000 1 stopped", "1027 1 crashed", "1011 1 stopped", "0 3 started"}},
		"a crash during a deploy": {[]process{
			{"web", "1", 1, "0 healthy 1005 draining"}, {"web", "2", 1, "1000 healthy"},
			{"web", "1", 2, "0 healthy 1007 dead"}, {"web", "2", 2, "1010 healthy"},
		}, []string{"deploy web 1000-1010: 2 [1]>2", "1007 1 crashed", "0 2 started"}},
		"a copy that started before a crash is not its restart": {[]process{
			{"web", "", 1, "0 healthy 1008 dead"}, {"web", "", 1, "1000 healthy"},
		}, []string{"1008 1 crashed", "1000 1 started", "0 1 started"}},
		"a failure and its end": {[]process{{"web", "", 1, "0 healthy 100 unhealthy 130 hanging 200 healthy"}},
			[]string{"200 1 recovered", "100 1 failing", "0 1 started"}},
		"a failure that has not ended": {[]process{{"web", "", 1, "0 healthy 100 unhealthy"}},
			[]string{"100 1 failing", "0 1 started"}},
		"a check that fails during a stop": {[]process{{"web", "", 1, "0 healthy 100 unhealthy 101 left"}},
			[]string{"101 1 stopped", "0 1 started"}},
		"an exit that turns out to be a stop": {[]process{{"web", "", 1, "0 healthy 100 dead 101 left"}},
			[]string{"100 1 stopped", "0 1 started"}},
		"a return that is damped": {[]process{{"web", "", 1, "0 healthy 100 unhealthy 130 damped 200 healthy"}},
			[]string{"130 1 recovered", "100 1 failing", "0 1 started"}},
		"scaling down and up again": {[]process{{"web", "", 1, "0 healthy"}, {"web", "", 1, "1 healthy 1000 left"}, {"web", "", 1, "1095 healthy"}},
			[]string{"1095 1 started", "1000 1 stopped", "0 2 started"}},
		"a slow start": {[]process{{"web", "", 1, "0 refusing 5 unhealthy 20 healthy"}}, []string{"20 1 started"}},
	} {
		t.Run(name, func(t *testing.T) {
			found := activity.Find(entriesOf(t, s.processes...), &registry.Snapshot{}, nil)
			lines := describe(found)
			for _, c := range found.Endpoints {
				lines = append(lines, fmt.Sprintf("%.0f %d %s", c.At.Sub(epoch).Seconds(), c.Count, c.Change))
			}
			if !slices.Equal(lines, s.want) {
				t.Errorf("found\n%s\nwant\n%s", strings.Join(lines, "\n"), strings.Join(s.want, "\n"))
			}
		})
	}
}

func TestReplacedCanaryNamesTheVersionThatKeptRunning(t *testing.T) {
	entries := entriesOf(t,
		process{"pay", "1", 1, "0 healthy"}, process{"pay", "2", 1, "0 healthy 1010 left"}, process{"pay", "3", 1, "1000 healthy"})
	deploys := activity.Find(entries, &registry.Snapshot{}, nil).Deploys
	if len(deploys) != 1 || !slices.Equal(deploys[0].Alongside, []string{"1"}) {
		t.Errorf("the deploys are %+v", deploys)
	}
}

func TestStopOfARolledBackCanaryIsNoPartOfADeploy(t *testing.T) {
	entries := entriesOf(t, process{"pay", "1", 1, "0 healthy"},
		process{"pay", "2", 1, "1000 healthy 1050 healthy 1200 left"}, process{"pay", "3", 1, "1100 healthy"})
	const losesShare = 2
	entries[losesShare].CauseCode = client.CauseNoShare
	entries = slices.Insert(entries, losesShare, client.StateChange{At: second(1050), Kind: "ramp", Service: "pay", State: "rolled back"})

	found := activity.Find(entries, &registry.Snapshot{}, nil)
	assertActivity(t, found, "deploy pay 1100-1100: 0 [1 2]>3", "deploy pay 1000-1000: 0 [1]>2")
	if c := found.Endpoints[0]; c.Change != "stopped" || !c.At.Equal(second(1200)) {
		t.Errorf("the last change is %+v", c)
	}
}
