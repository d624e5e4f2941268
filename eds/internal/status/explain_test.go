package status

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/outcomes"
	"github.com/rollcall-fleet/rollcall/eds/internal/sitecheck"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// incident is an outage of the service shop, whose only endpoint is the container "old" on the machine m1.
type incident struct {
	state    string // The container's state.
	isServed bool
	change   func(*Input) // Nil if nothing else has happened.

	explanation, command string
}

// input returns what the server that has the Envoy and the agent knows about the incident.
func (c incident) input() Input {
	old := endpoint("10.0.0.1:80", c.state, c.isServed)
	old.Tags = map[string]string{agentproto.TagContainer: "old", agentproto.TagMachine: "m1"}
	in := Input{
		Now:      now,
		Server:   client.Server{ID: "2"},
		Snapshot: settled(service("shop", old)),
		Envoys:   []ledger.Envoy{envoySubscribedTo("edge", "shop")},
		Agents:   []observed.AgentReport{{Name: "m1"}},
		Outcomes: outcomes.Verdict{Outages: []outcomes.Outage{{Service: "shop", Failing: symptomSince(now)}}},
	}
	in.Snapshot.Members = []*fleet.Member{{Role: fleet.RoleAgent, Liveness: fleet.Alive, Endpoint: fleet.Endpoint{Tags: old.Tags}}}
	if !c.isServed {
		in.Sites = []sitecheck.Report{siteSince("shop.test", client.SiteDown, now)}
		in.Outcomes.Outages[0].Unanswered = symptomSince(now)
	}
	if c.change != nil {
		c.change(&in)
	}
	return in
}

// symptomsByView returns the symptoms that an operator sees at the server of in, and at a second server that has no clients.
func symptomsByView(t *testing.T, in Input) map[string][]client.Finding {
	idle := Input{Now: now, Server: client.Server{ID: "1"}, Snapshot: in.Snapshot, Outcomes: in.Outcomes, Sites: in.Sites}
	views := map[string][]client.Finding{"one server's status": Evaluate(in).Problems}
	for where, servers := range map[string][2]Input{"at the agent's server": {in, idle}, "at the other server": {idle, in}} {
		peer := sendReport(t, ReportOf(servers[1]))
		merged, notified := "the merged status "+where, "the notification "+where
		views[merged], views[notified] = nil, nil
		for _, p := range MergeReports([]Report{ReportOf(servers[0]), peer}, nil).Problems {
			views[merged] = append(views[merged], p.Finding)
		}
		for _, p := range AllProblems(servers[0], []Report{peer}, nil).Problems {
			p.Text = sanitize.Clip(p.Text, finding.MaxNotifiedBytes)
			views[notified] = append(views[notified], p.Finding)
		}
	}
	for view, list := range views {
		views[view] = slices.DeleteFunc(list, func(f client.Finding) bool { return !finding.Lookup(f.Kind).IsSymptom })
	}
	return views
}

func sendReport(t *testing.T, sent Report) (received Report) {
	t.Helper()
	encoded, err := json.Marshal(sent)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(encoded, &received); err != nil {
		t.Fatal(err)
	}
	return received
}

func withUnserved(service, reason string, isRefused bool) func(*Input) {
	return func(in *Input) {
		in.Agents[0].Unserved = []agentproto.UnservedContainer{{Container: "new", Service: service, Reason: reason, Refused: isRefused}}
	}
}

func withoutAgent(in *Input) {
	in.Agents = nil
	in.Snapshot.Members[0].Liveness = fleet.Left
}

func withHang(in *Input) {
	in.Outcomes.Outages[0] = outcomes.Outage{Service: "shop", Unanswered: symptomSince(now)}
}

func incidents() map[string]incident {
	const (
		stopped = "the last endpoint, container old (10.0.0.1:80), shut down 12s ago"
		down    = "the last endpoint, container old (10.0.0.1:80), has been down for 12s: "
		crashed = down + "its ports refuse connections"
		waiting = "; container new on machine m1 is not served: not ready"
		hung    = "the application may be hung, so read its log; if other Envoys get answers, check the network instead"
		oldLog  = "; run `docker logs old` on m1, or the same with podman"
		newLog  = "; run `docker logs new` on m1, or the same with podman"
		hosts   = "rollcall hosts shop"
		history = "rollcall history shop"
	)
	return map[string]incident{
		"a stop":  {state: registry.StateLeft, explanation: stopped, command: history},
		"a crash": {state: registry.StateDead, explanation: crashed + oldLog, command: hosts},
		"a long migration": {
			state: registry.StateLeft, change: withUnserved("shop", "not ready", false),
			explanation: stopped + waiting + newLog, command: history,
		},
		"a migration with a hold": {
			state: registry.StateLeft,
			change: func(in *Input) {
				withUnserved("shop", "not ready", false)(in)
				in.Envoys[0].CanHold = true
				in.Snapshot.Services[0].RequestHold = registry.RequestHold{Until: now.Add(18 * time.Second), Length: 30 * time.Second}
			},
			explanation: stopped + waiting + "; requests will wait for up to 18s" + newLog, command: history,
		},
		"a crash and a refused container": {
			state: registry.StateDead, change: withUnserved("shop", "invalid label", true),
			explanation: crashed + "; container new on machine m1 is not served: invalid label; run `rollcall agent --check` on m1",
			command:     hosts,
		},
		"another service's refused container": {
			state: registry.StateLeft, change: withUnserved("cart", "invalid label", true),
			explanation: stopped, command: history,
		},
		"a crash loop": {
			state: registry.StateLeft,
			change: func(in *Input) {
				withUnserved("shop", "not ready", false)(in)
				in.Agents[0].CrashLoops = []agentproto.CrashLoop{{Container: "new", Service: "shop", ExitCode: 3}}
			},
			explanation: stopped + "; container new on machine m1 is in a crash loop: it exited with code 3" + newLog, command: history,
		},
		"a lost engine": {
			state: registry.StateDead, change: func(in *Input) { in.Agents[0].EngineError = "no socket" },
			explanation: crashed + "; the agent on machine m1 has lost its container engine: no socket; check that the engine is running",
			command:     hosts,
		},
		"a stopped agent": {
			state: registry.StateDead, change: withoutAgent,
			explanation: crashed + "; no agent responds on machine m1, so no container there can be registered; " +
				"run `journalctl -u rollcall-agent` on m1",
			command: hosts,
		},
		"a crash of an application that sets the tag container itself": {
			state: registry.StateDead,
			change: func(in *Input) {
				withoutAgent(in)
				delete(in.Snapshot.Services[0].Last.Tags, agentproto.TagMachine)
			},
			explanation: crashed, command: hosts,
		},
		"a machine that is down": {
			state: registry.StateSilent, change: withoutAgent,
			explanation: down + "none of its ports answer", command: hosts,
		},
		"a failing registration": {
			state: registry.StateLeft,
			change: func(in *Input) {
				withoutAgent(in)
				in.Unready = []observed.UnreadyEndpoint{{Service: "shop", Addr: netip.MustParseAddrPort("10.0.0.2:80"), Failure: "404"}}
			},
			explanation: stopped + "; 10.0.0.2:80 tries to register, but fails its health check: 404", command: history,
		},
		"a rejected registration": {
			state: registry.StateLeft,
			change: func(in *Input) {
				in.RejectedRegistrations = []observed.RejectedRegistration{
					{Service: "shop", Sender: netip.MustParseAddr("10.0.0.2"), Reason: "no port", Last: now},
				}
			},
			explanation: stopped + "; a registration from 10.0.0.2 was rejected: no port", command: history,
		},
		"an endpoint that the guard keeps": {
			state: registry.StateSilent, isServed: true,
			change:      func(in *Input) { in.Snapshot.Services[0].Endpoints[0].Held = true },
			explanation: "container old (10.0.0.1:80) still gets traffic: none of its ports answer; kept in service by the guard",
			command:     "rollcall why shop 10.0.0.1:80",
		},
		"a pinned maintenance page": {
			state: registry.StateUnprobed, isServed: true,
			change: func(in *Input) {
				shop := in.Snapshot.Services[0]
				shop.Mode = override.Pin
				shop.List = &override.Override{Actor: "ann", Reason: "upgrade", Since: now.Add(-time.Minute)}
				shop.Endpoints[0].Tags = nil
			},
			explanation: "all requests go to 10.0.0.1:80, because of the list that ann pinned 1m0s ago (upgrade)", command: hosts,
		},
		"an application's own errors": {
			state: registry.StateHealthy, isServed: true, change: withUnserved("shop", "not ready", false),
			explanation: "look for `request failed` in Envoy's log, and read the application's log" + oldLog, command: hosts,
		},
		"a hang of a pinned application": {
			state: registry.StateHealthy, isServed: true,
			change: func(in *Input) {
				withHang(in)
				in.Snapshot.Services[0].Mode = override.Pin
				in.Snapshot.Services[0].List = new(override.Override)
			},
			explanation: hung + oldLog, command: hosts,
		},
		"a hang": {
			state: registry.StateHealthy, isServed: true, change: withHang,
			explanation: hung + oldLog, command: hosts,
		},
	}
}

func TestEachIncidentHasOneExplanationEverywhere(t *testing.T) {
	for name, c := range incidents() {
		t.Run(name, func(t *testing.T) {
			wantCount, wantEnding := 4, "rollcall retire shop" // The kinds are empty, site_down, failing and unanswered.
			if c.isServed {
				wantCount, wantEnding = 1, "rollcall dismiss "
			}
			for view, symptoms := range symptomsByView(t, c.input()) {
				if len(symptoms) != wantCount {
					t.Errorf("%s has the symptoms %+v, want %d", view, symptoms, wantCount)
				}
				for _, f := range symptoms {
					if !strings.HasSuffix(f.Text, "; "+c.explanation) || strings.Count(f.Text, c.explanation) != 1 {
						t.Errorf("%s says %q, want the explanation %q", view, f.Text, c.explanation)
					}
					if f.Command != c.command || f.Then != "" || !strings.HasPrefix(f.IfIntended, wantEnding) {
						t.Errorf("%s has the commands %q, %q and %q for %s", view, f.Command, f.Then, f.IfIntended, f.Kind)
					}
				}
			}
		})
	}
}

func TestServiceThatOnlyAPinKeepsEmptyIsNotOfferedForRetirement(t *testing.T) {
	in := incident{state: registry.StateHealthy}.input()
	in.Snapshot.Services[0].Mode = override.Pin
	if f := Evaluate(in).Problems[0]; f.Kind != "empty" || f.IfIntended != "" {
		t.Errorf("the first problem is %+v", f)
	}
}

func TestNotificationHasRoomForTheLongestObstacle(t *testing.T) {
	reason := strings.Repeat("x", agentproto.MaxReasonBytes)
	in := incident{state: registry.StateRefusing, change: withUnserved("shop", reason, true)}.input()
	for view, symptoms := range symptomsByView(t, in) {
		for _, f := range symptoms {
			if !strings.Contains(f.Text, "the last endpoint") || !strings.Contains(f.Text, reason) {
				t.Errorf("%s says %q", view, f.Text)
			}
		}
	}
}

func TestReportLimitsItsObstacles(t *testing.T) {
	in := Input{Now: now, Snapshot: settled()}
	for i := range 2 * maxObstacles {
		in.Unready = append(in.Unready, observed.UnreadyEndpoint{Service: fmt.Sprint("web", i)})
	}
	if n := len(ReportOf(in).Obstacles); n != maxObstacles {
		t.Errorf("the report has %d obstacles", n)
	}
}

func TestServerThatMissedAnOutageGivesTheExplanationOfTheOther(t *testing.T) {
	crash := incidents()["a crash"]
	for name, snap := range map[string]*registry.Snapshot{
		"has just started":           new(registry.Snapshot),
		"still reaches the endpoint": settled(service("shop", endpoint("10.0.0.1:80", registry.StateHealthy, true))),
	} {
		local := ReportOf(Input{Now: now, Started: now, Snapshot: snap})
		problems := MergeReports([]Report{local, sendReport(t, ReportOf(crash.input()))}, nil).Problems
		if len(problems) == 0 || !strings.HasSuffix(problems[0].Text, crash.explanation) {
			t.Errorf("at a server that %s, the problems are %+v", name, problems)
		}
	}
}

func TestEndpointThatStillGetsTrafficIsNotCountedAsGone(t *testing.T) {
	for want, guard := range map[string]*registry.Guard{
		"(see docs/alerts.md#rollcallguardactive)":                                {Held: 1, Since: now},
		"1 of 1 endpoint began to fail 0s ago without being taken out of service": nil,
	} {
		web := service("web", endpoint("10.0.0.1:80", registry.StateSilent, true))
		web.Guard = guard
		in := Input{Now: now, Snapshot: settled(web)}
		in.Losses.ByService = map[string]*observed.Loss{
			"web": {Since: now, PreviousSize: 1, IsMajor: true, LostAddrs: []netip.AddrPort{web.Endpoints[0].Addr}},
		}
		problems := MergeReports([]Report{ReportOf(in)}, nil).Problems
		if len(problems) != 1 || !strings.HasSuffix(problems[0].Text, want) || problems[0].Then != "" {
			t.Errorf("the problems are %+v, want only %q", problems, want)
		}
	}
}

func TestRollbackNeverAdvisesStoppingTheLastEndpoints(t *testing.T) {
	by := &split.Split{Tag: "version", Groups: []split.Group{{Value: "2", Share: split.Whole}, {Rest: true}}, Ramp: &split.Ramp{}}
	canary := endpoint("10.0.0.2:80", registry.StateHealthy, false)
	canary.Tags = map[string]string{"version": "2"}
	for oldState, isServed := range map[string]bool{registry.StateHealthy: true, registry.StateDead: false} {
		in := Input{Now: now, Snapshot: settled(service("web", endpoint("10.0.0.1:80", oldState, isServed), canary))}
		in.Ramps = []override.Ramp{{
			Service: "web", Endpoint: override.SplitKey, Split: by,
			Rollback: &override.Override{Actor: override.SystemActor, Since: now},
		}}
		problems := Evaluate(in).Problems
		if len(problems) != 1 || strings.Contains(problems[0].Text, "stop its endpoints") != isServed {
			t.Errorf("while the old version is %s, the problems are %+v", oldState, problems)
		}
	}
}
