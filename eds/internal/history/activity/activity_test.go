package activity_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/history/activity"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

var epoch = time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)

func second(n int) time.Time { return epoch.Add(time.Duration(n) * time.Second) }

// process is an endpoint on the machine 10.0.0.N. Its history is a list of states, each after the second in which it
// began, such as "0 healthy 60 dead".
type process struct {
	service, version string
	machine          byte
	history          string
}

// entriesOf returns the history of the processes, newest first. Each process has its own ID and port.
func entriesOf(t testing.TB, processes ...process) []client.StateChange {
	t.Helper()
	var entries []client.StateChange
	for i, p := range processes {
		for pair := range slices.Chunk(strings.Fields(p.history), 2) {
			var at int
			if _, err := fmt.Sscan(pair[0], &at); err != nil {
				t.Fatal(err)
			}
			entries = append(entries, client.StateChange{
				At:      second(at),
				Kind:    "endpoint",
				Service: p.service,
				Host:    netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, p.machine}), uint16(8000+i)),
				ID:      fmt.Sprint("process-", i),
				State:   pair[1],
				Version: p.version,
			})
		}
	}
	slices.SortStableFunc(entries, func(a, b client.StateChange) int { return a.At.Compare(b.At) })
	slices.Reverse(entries)
	return entries
}

// describe returns one line for each reboot and then for each deploy, newest first.
func describe(a activity.Activity) []string {
	var lines []string
	period := func(begin, end time.Time) string {
		return fmt.Sprintf("%.0f-%.0f", begin.Sub(epoch).Seconds(), end.Sub(epoch).Seconds())
	}
	for _, r := range a.Reboots {
		kind := map[bool]string{false: "reboot", true: "unreachable"}[r.SameProcesses]
		lines = append(lines, fmt.Sprintf("%s %s %s: %d of %d %v", kind, r.Machine, period(r.Begin, r.End), r.Returned, r.Went, r.Services))
	}
	for _, d := range a.Deploys {
		kind := map[bool]string{false: "deploy", true: "restart"}[d.AfterFailure]
		lines = append(lines, fmt.Sprintf("%s %s %s: %d %v>%s", kind, d.Service, period(d.Begin, d.End), d.Replaced, d.From, d.To))
	}
	return lines
}

func assertActivity(t *testing.T, got activity.Activity, want ...string) {
	t.Helper()
	if lines := describe(got); !slices.Equal(lines, want) {
		t.Errorf("found\n%s\nwant\n%s", strings.Join(lines, "\n"), strings.Join(want, "\n"))
	}
}

type scenario struct {
	processes []process
	want      []string
}

func runScenarios(t *testing.T, scenarios map[string]scenario) {
	for name, s := range scenarios {
		t.Run(name, func(t *testing.T) {
			assertActivity(t, activity.Find(entriesOf(t, s.processes...), &registry.Snapshot{}, nil), s.want...)
		})
	}
}

func TestReplacedEndpointsAreADeploy(t *testing.T) {
	runScenarios(t, map[string]scenario{
		"rolling, start then stop": {[]process{
			{"web", "1", 1, "0 healthy 1005 draining 1008 left"}, {"web", "2", 1, "1000 healthy"},
			{"web", "1", 2, "0 healthy 1015 draining"}, {"web", "2", 2, "1010 healthy"},
		}, []string{"deploy web 1000-1015: 2 [1]>2"}},
		"rolling, stop then start, without versions": {[]process{
			{"web", "", 1, "0 healthy 1000 draining"}, {"web", "", 1, "1004 healthy"},
			{"web", "", 2, "0 healthy 1005 draining"}, {"web", "", 2, "1009 healthy"},
		}, []string{"deploy web 1000-1009: 2 []>"}},
		"a slow start of another version on an otherwise empty machine": {[]process{
			{"web", "1", 1, "0 healthy 1000 left"}, {"web", "2", 1, "1060 healthy"},
		}, []string{"deploy web 1000-1060: 1 [1]>2"}},
		"all services of a machine recreated at once": {[]process{
			{"web", "", 1, "0 healthy 1000 left"}, {"web", "", 1, "1003 healthy"},
			{"api", "", 1, "0 healthy 1000 left"}, {"api", "", 1, "1002 healthy"},
		}, []string{"deploy api 1000-1002: 1 []>", "deploy web 1000-1003: 1 []>"}},
		"onto other machines, from two versions": {[]process{
			{"web", "2", 1, "0 healthy 1100 left"}, {"web", "3", 3, "1000 healthy"},
			{"web", "1", 2, "0 healthy 1100 left"}, {"web", "3", 4, "1000 healthy"},
		}, []string{"deploy web 1000-1100: 2 [1 2]>3"}},
		"a roll that takes longer than any pause": {[]process{
			{"web", "1", 1, "0 healthy 1190 left"}, {"web", "2", 1, "1000 healthy"},
			{"web", "1", 2, "0 healthy 1390 left"}, {"web", "2", 2, "1200 healthy"},
			{"web", "1", 3, "0 healthy 1590 left"}, {"web", "2", 3, "1400 healthy"},
		}, []string{"deploy web 1000-1590: 3 [1]>2"}},
		"a rollback": {[]process{
			{"web", "1", 1, "0 healthy 12 left"}, {"web", "2", 1, "10 healthy 42 left"}, {"web", "1", 1, "40 healthy"},
		}, []string{"deploy web 40-42: 1 [2]>1", "deploy web 10-12: 1 [1]>2"}},
		"two in a row without versions": {[]process{
			{"web", "", 1, "0 healthy 12 left"}, {"web", "", 1, "10 healthy 22 left"}, {"web", "", 1, "20 healthy"},
		}, []string{"deploy web 20-22: 1 []>", "deploy web 10-12: 1 []>"}},
		"two machines an hour apart": {[]process{
			{"web", "1", 1, "0 healthy 1001 left"}, {"web", "2", 1, "1000 healthy"},
			{"web", "1", 2, "0 healthy 4601 left"}, {"web", "2", 2, "4600 healthy"},
		}, []string{"deploy web 4600-4601: 1 [1]>2", "deploy web 1000-1001: 1 [1]>2"}},
		"shortly after scaling up": {[]process{
			{"web", "1", 1, "0 healthy 1051 left"}, {"web", "2", 1, "1050 healthy"},
			{"web", "1", 2, "1000 healthy 1061 left"}, {"web", "2", 2, "1060 healthy"},
		}, []string{"deploy web 1050-1061: 2 [1]>2"}},
		"an old process whose first entries were evicted": {[]process{
			{"web", "1", 1, "1001 draining"}, {"web", "2", 1, "1000 healthy"},
		}, []string{"deploy web 1000-1001: 1 [1]>2"}},
		"an exit that turns out to be a stop": {[]process{
			{"web", "", 1, "0 healthy 1000 dead 1001 left"}, {"web", "", 1, "1003 unhealthy 1004 healthy"},
		}, []string{"deploy web 1000-1004: 1 []>"}},
		"a new process that opens its port late": {[]process{
			{"web", "1", 1, "0 healthy 1010 left"}, {"web", "2", 1, "1000 refusing 1008 healthy"},
		}, []string{"deploy web 1008-1010: 1 [1]>2"}},
		"a killed process and another version": {[]process{
			{"web", "1", 1, "0 healthy 1000 dead"}, {"web", "2", 1, "1003 healthy"},
		}, []string{"deploy web 1003-1003: 1 [1]>2"}},
		"a restart under the same ID": {[]process{
			{"web", "", 1, "0 healthy 1000 left 1003 healthy"},
		}, []string{"deploy web 1000-1003: 1 []>"}},
		"a crash loop": {[]process{
			{"web", "1", 1, "0 healthy 1000 dead"}, {"web", "1", 1, "1002 healthy 1010 dead"}, {"web", "1", 1, "1012 healthy"},
		}, []string{"restart web 1002-1012: 2 [1]>1"}},
	})
}

func TestAnnouncedShutdownIsARebootEvenIfShortAndOfOneService(t *testing.T) {
	for cause, want := range map[string]string{
		"its machine is shutting down": "reboot 10.0.0.1 1002-1010: 1 of 1 [web]",
		"its health check fails":       "restart web 1010-1010: 1 [1]>1",
	} {
		entries := entriesOf(t, process{"web", "1", 1, "0 healthy 1000 unhealthy 1002 dead"}, process{"web", "1", 1, "1010 healthy"})
		entries[2].Cause = cause
		assertActivity(t, activity.Find(entries, &registry.Snapshot{}, nil), want)
	}
}

func TestOtherChangesAreNeitherDeployNorReboot(t *testing.T) {
	runScenarios(t, map[string]scenario{
		"scaling up":   {processes: []process{{"web", "1", 1, "0 healthy"}, {"web", "1", 1, "1000 healthy"}}},
		"scaling down": {processes: []process{{"web", "1", 1, "0 healthy 60 left"}, {"web", "1", 1, "2 healthy"}}},
		"a release that never passes its check": {processes: []process{
			{"web", "1", 1, "0 healthy"}, {"web", "2", 1, "60 unhealthy 120 left"},
		}},
		"a drain and an undrain": {processes: []process{
			{"web", "1", 1, "0 healthy 990 healthy 1010 healthy"}, {"web", "1", 2, "0 healthy 1000 left"},
		}},
		"failing health checks": {processes: []process{
			{"web", "1", 1, "0 healthy 1000 unhealthy 1100 healthy"}, {"api", "1", 1, "0 healthy 1000 hanging 1100 healthy"},
		}},
		"a process that recovers": {processes: []process{{"web", "1", 1, "0 healthy 1000 refusing 1060 healthy"}}},
		"a machine that stays off": {processes: []process{
			{"web", "1", 1, "0 healthy 1000 silent"}, {"api", "1", 1, "0 healthy 1000 silent"},
		}},
		"a machine that gets another job": {processes: []process{
			{"web", "1", 1, "0 healthy 1000 left"}, {"api", "1", 1, "1060 healthy"},
		}},
	})
}

func TestMachineWhoseEndpointsWentAndReturnedIsAReboot(t *testing.T) {
	runScenarios(t, map[string]scenario{
		"a clean reboot": {[]process{
			{"web", "1", 1, "0 healthy 1000 draining 1002 left"}, {"web", "1", 1, "1040 healthy"},
			{"api", "", 1, "0 healthy 1010 dead"}, {"api", "", 1, "1055 healthy"},
			{"web", "1", 2, "0 healthy"},
		}, []string{"reboot 10.0.0.1 1000-1055: 2 of 2 [api web]"}},
		"a clean reboot with one service": {[]process{
			{"web", "1", 1, "0 healthy 1000 left"}, {"web", "1", 1, "1030 healthy"},
		}, []string{"reboot 10.0.0.1 1000-1030: 1 of 1 [web]"}},
		"a clean reboot that stops the agent first": {[]process{
			{"web", "", 1, "0 healthy 1000 dead"}, {"web", "", 1, "1016 healthy"},
			{"api", "", 1, "0 healthy 1000 refusing"}, {"api", "", 1, "1016 unhealthy 1018 healthy"},
		}, []string{"reboot 10.0.0.1 1000-1018: 2 of 2 [api web]"}},
		"a long power cut, after which one service is missing": {[]process{
			{"web", "1", 1, "0 healthy 999 hanging 1000 silent 8990 dead"}, {"web", "1", 1, "9000 healthy"},
			{"api", "1", 1, "0 healthy 1001 silent"},
		}, []string{"reboot 10.0.0.1 1000-9000: 1 of 2 [api web]"}},
		"a network cut": {[]process{
			{"web", "1", 1, "0 healthy 1000 silent 1004 healthy"}, {"api", "1", 1, "0 healthy 1000 silent 1005 damped"},
		}, []string{"unreachable 10.0.0.1 1000-1005: 2 of 2 [api web]"}},
		"one machine after the other": {[]process{
			{"web", "1", 1, "0 healthy 1000 left"}, {"web", "1", 1, "1030 healthy"},
			{"web", "1", 2, "0 healthy 1035 left"}, {"web", "1", 2, "1065 healthy"},
		}, []string{"reboot 10.0.0.2 1035-1065: 1 of 1 [web]", "reboot 10.0.0.1 1000-1030: 1 of 1 [web]"}},
		"twice": {[]process{
			{"web", "1", 1, "0 healthy 1000 left"}, {"web", "1", 1, "1030 healthy 1060 left"}, {"web", "1", 1, "1090 healthy"},
		}, []string{"reboot 10.0.0.1 1060-1090: 1 of 1 [web]", "reboot 10.0.0.1 1000-1030: 1 of 1 [web]"}},
		"right after a deploy": {[]process{
			{"web", "", 1, "0 healthy 981 left"}, {"web", "", 1, "980 healthy 1000 left"}, {"web", "", 1, "1030 healthy"},
		}, []string{"reboot 10.0.0.1 1000-1030: 1 of 1 [web]", "deploy web 980-981: 1 []>"}},
		"right before a deploy": {[]process{
			{"web", "1", 1, "0 healthy 1000 left"}, {"web", "1", 1, "1030 healthy 1051 left"}, {"web", "2", 1, "1050 healthy"},
		}, []string{"reboot 10.0.0.1 1000-1030: 1 of 1 [web]", "deploy web 1050-1051: 1 [1]>2"}},
		"that brings another version of one service": {[]process{
			{"web", "1", 1, "0 healthy 1000 left"}, {"web", "2", 1, "1030 healthy"},
			{"api", "1", 1, "0 healthy 1000 left"}, {"api", "1", 1, "1030 healthy"},
		}, []string{"reboot 10.0.0.1 1000-1030: 2 of 2 [api web]", "deploy web 1000-1030: 1 [1]>2"}},
		"not while another endpoint stays": {[]process{
			{"web", "1", 1, "0 healthy 1000 left"}, {"web", "1", 1, "1030 healthy"}, {"api", "1", 1, "0 healthy"},
		}, []string{"deploy web 1000-1030: 1 [1]>1"}},
	})
}

func TestBrokenReleaseIsADeployIfItReplacesAProcess(t *testing.T) {
	old := process{"web", "1", 1, "0 healthy 1000 left"}
	runScenarios(t, map[string]scenario{
		"that stays": {[]process{old, {"web", "2", 1, "1003 unhealthy"}}, []string{"deploy web 1000-1003: 1 [1]>2"}},
		"that is rolled back": {[]process{
			old, {"web", "2", 1, "1003 unhealthy 1100 left"}, {"web", "1", 1, "1105 healthy"},
		}, []string{"deploy web 1100-1105: 1 [2]>1", "deploy web 1000-1003: 1 [1]>2"}},
		"that never opens its port, without versions": {[]process{
			{"web", "", 1, "0 healthy 1000 left"}, {"web", "", 1, "1003 refusing 1100 left"}, {"web", "", 1, "1105 healthy"},
		}, []string{"deploy web 1100-1105: 1 []>", "deploy web 1000-1003: 1 []>"}},
		"not an attempt that was given up": {[]process{
			old, {"web", "2", 1, "900 unhealthy 930 left"}, {"web", "3", 1, "995 healthy"},
		}, []string{"deploy web 995-1000: 1 [1]>3"}},
	})
}

func TestRestartThatEmptiesAMachineIsNotAReboot(t *testing.T) {
	runScenarios(t, map[string]scenario{
		"the only application crashes": {[]process{
			{"web", "1", 1, "0 healthy 1000 dead"}, {"web", "1", 1, "1020 healthy"},
		}, []string{"restart web 1020-1020: 1 [1]>1"}},
		"two services are recreated": {[]process{
			{"web", "", 1, "0 healthy 1000 left"}, {"web", "", 1, "1006 healthy"},
			{"api", "", 1, "0 healthy 1000 left"}, {"api", "", 1, "1006 healthy"},
		}, []string{"deploy api 1000-1006: 1 []>", "deploy web 1000-1006: 1 []>"}},
	})
}

func TestMachineThatIsOffDoesNotTakeTheDeployOfAnother(t *testing.T) {
	runScenarios(t, map[string]scenario{
		"without versions": {[]process{
			{"web", "", 1, "0 healthy 1000 silent"}, {"web", "", 2, "0 healthy 1100 left"}, {"web", "", 2, "1103 healthy"},
		}, []string{"deploy web 1100-1103: 1 []>"}},
		"with versions": {[]process{
			{"web", "1", 1, "0 healthy 1000 silent"}, {"web", "1", 2, "0 healthy 1100 left"}, {"web", "2", 2, "1103 healthy"},
		}, []string{"deploy web 1100-1103: 1 [1]>2"}},
		"but a spare machine can replace it": {[]process{
			{"web", "1", 1, "0 healthy 1000 silent"}, {"web", "1", 2, "1100 healthy"},
		}, []string{"restart web 1000-1100: 1 [1]>1"}},
		"and a deploy does not take the restart of another machine": {[]process{
			{"web", "", 1, "0 healthy 1000 dead"}, {"web", "", 1, "1002 healthy"},
			{"web", "", 2, "0 healthy 1100 left"}, {"web", "", 2, "1103 healthy"},
		}, []string{"deploy web 1100-1103: 1 []>", "restart web 1002-1002: 1 []>"}},
	})
}

func TestNewVersionAlongsideAnotherIsADeploy(t *testing.T) {
	old := process{"web", "1", 1, "0 healthy"}
	want := []string{"deploy web 1000-1000: 0 [1]>2"}
	runScenarios(t, map[string]scenario{
		"blue-green":                 {[]process{{"web", "1", 1, "0 healthy 1600 left"}, {"web", "2", 2, "1000 healthy"}}, want},
		"a canary that grows":        {[]process{old, {"web", "2", 1, "1000 healthy"}, {"web", "2", 2, "2000 healthy"}}, want},
		"a canary that is withdrawn": {[]process{old, {"web", "2", 1, "990 unhealthy 1000 healthy 1060 left"}}, want},
		"while a machine is off":     {[]process{old, {"web", "1", 2, "0 healthy 900 silent"}, {"web", "2", 1, "1000 healthy"}}, want},
		"but not again after a reboot": {[]process{
			old, {"web", "2", 2, "1000 healthy 2000 left"}, {"web", "2", 2, "2030 healthy"},
		}, []string{"reboot 10.0.0.2 2000-2030: 1 of 1 [web]", want[0]}},
	})
}

func TestEndpointWithoutEntriesShowsWhichVersionWasRunning(t *testing.T) {
	entries := entriesOf(t, process{"web", "2", 2, "1000 healthy"})
	for version, want := range map[string][]string{"1": {"deploy web 1000-1000: 0 [1]>2"}, "2": nil} {
		web := registrytest.Service("web", "10.0.0.1:80")
		web.Endpoints[0].Since = second(-9000)
		web.Endpoints[0].Tags = map[string]string{"version": version}
		assertActivity(t, activity.Find(entries, registrytest.Settled(web), nil), want...)
	}
}

var slowRestart = []process{{"web", "1", 1, "0 healthy 1000 left"}, {"web", "1", 1, "1030 healthy"}}

func TestEndpointWithoutEntriesShowsThatItsMachineStayedUp(t *testing.T) {
	api := registrytest.Service("api", "10.0.0.1:80")
	api.Endpoints[0].Since = second(-9000)
	assertActivity(t, activity.Find(entriesOf(t, slowRestart...), registrytest.Settled(api), nil),
		"deploy web 1000-1030: 1 [1]>1")

	api.Endpoints[0].Since = second(1031)
	assertActivity(t, activity.Find(entriesOf(t, slowRestart...), registrytest.Settled(api), nil),
		"reboot 10.0.0.1 1000-1030: 1 of 1 [web]")
}

func TestMachineIsKnownByItsTagOrItsJoinedName(t *testing.T) {
	joined := map[netip.Addr]string{netip.MustParseAddr("10.0.0.1"): "joined-1"}
	assertActivity(t, activity.Find(entriesOf(t, slowRestart...), &registry.Snapshot{}, joined),
		"reboot joined-1 1000-1030: 1 of 1 [web]")

	// The containers have addresses of their own, and the plain application shares the address of one.
	entries := entriesOf(t,
		process{"container", "", 1, "0 healthy 1000 left"}, process{"container", "", 7, "1030 healthy"},
		process{"plain", "", 1, "0 healthy 1000 left"}, process{"plain", "", 1, "1030 healthy"})
	for i, e := range entries {
		if e.Service == "container" {
			entries[i].Machine = "tagged-1"
		}
	}
	assertActivity(t, activity.Find(entries, &registry.Snapshot{}, joined),
		"reboot tagged-1 1000-1030: 2 of 2 [container plain]")
}

func TestManualListsAreNotDeploys(t *testing.T) {
	entries := entriesOf(t, process{"web", "1", 1, "0 unprobed 1000 unknown"}, process{"web", "2", 2, "1000 unprobed"})
	for i := range entries {
		entries[i].ID = ""
	}
	assertActivity(t, activity.Find(entries, &registry.Snapshot{}, nil))
}

func TestOnlyKeepsOneServiceAndPeriod(t *testing.T) {
	found := activity.Find(entriesOf(t, append(slices.Clone(slowRestart),
		process{"api", "1", 2, "0 healthy 2001 left"}, process{"api", "2", 2, "2000 healthy"})...), &registry.Snapshot{}, nil)
	const reboot, deploy = "reboot 10.0.0.1 1000-1030: 1 of 1 [web]", "deploy api 2000-2001: 1 [1]>2"
	assertActivity(t, found.Only("", second(1030)), reboot, deploy)
	assertActivity(t, found.Only("", second(1031)), deploy)
	assertActivity(t, found.Only("", second(2002)))
	assertActivity(t, found.Only("web", epoch), reboot)
	assertActivity(t, found.Only("api", epoch), deploy)
}

// A full history has about 10,000 entries. The worst case is one service on one machine that replaces all at once.
func BenchmarkFindInAFullHistory(b *testing.B) {
	processes := slices.Repeat([]process{{"web", "1", 1, "0 healthy 1000 left"}, {"web", "1", 1, "1003 healthy"}}, 3300)
	entries := entriesOf(b, processes...)
	for b.Loop() {
		activity.Find(entries, &registry.Snapshot{}, nil)
	}
}
