package status

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// fault is one way in which a component or a link fails, and what the status must say about it.
type fault struct {
	what   string
	inject func(*pool) // Changes what the EDS server observes, starting from the healthy fleet of newPool.
	// Either "problem KIND: TEXT" for the first problem, "note KIND: TEXT" for a note while there is no problem, or
	// "unseen: REASON" for a fault that leaves no trace at an EDS server. docs/failures.md lists the last
	// group.
	want string
}

// part is a component of a fleet, or a link between two components.
type part struct {
	name                             string
	disappears, hangs, misconfigured []fault
}

func probesFind(verdict probe.Verdict, services ...string) func(*pool) {
	return func(p *pool) {
		for _, service := range services {
			p.setVerdict(service, verdict, 1)
		}
	}
}

// memberIs changes the first member of web.
func memberIs(change func(*fleet.Member)) func(*pool) {
	return func(p *pool) { p.updateMember(webMembers[0], change) }
}

func inputIs(change func(*Input)) func(*pool) { return func(p *pool) { change(&p.in) } }

func together(steps ...func(*pool)) func(*pool) {
	return func(p *pool) {
		for _, step := range steps {
			step(p)
		}
	}
}

// agentFails lets an AgentTracker watch the agent of the first machine fail.
func agentFails(fail func(in *observed.AgentEvidence, agent *fleet.Member)) func(*pool) {
	return func(p *pool) {
		agent := &fleet.Member{
			Role: fleet.RoleAgent, Liveness: fleet.Alive, Started: now, Since: now,
			Gossip:   netip.MustParseAddrPort("10.0.0.1:7946"),
			Endpoint: fleet.Endpoint{Tags: map[string]string{"machine": "web-1"}},
		}
		in := observed.AgentEvidence{
			Now: now, Snapshot: settled(), Members: []*fleet.Member{agent}, AllPeersAnswered: true,
			Connected:      map[string]bool{agent.ID.String(): true},
			MachineAnswers: map[string]bool{agent.ID.String(): true},
		}
		tracker := observed.NewAgentTracker(nil)
		tracker.Observe(in)
		fail(&in, agent)
		for range 30 {
			in.Now = in.Now.Add(2 * time.Second)
			p.in.LostAgents = tracker.Observe(in)
		}
	}
}

func killAgent(in *observed.AgentEvidence, agent *fleet.Member) {
	agent.Liveness = fleet.Dead
	in.Connected[agent.ID.String()] = false
}

func agentReports(report agentproto.MachineReport) func(*pool) {
	report.Name = "web-1"
	return inputIs(func(in *Input) {
		in.Agents = []observed.AgentReport{{IP: netip.MustParseAddr("10.0.0.1"), MachineReport: report}}
	})
}

func otherServerIs(s observed.Server) func(*pool) {
	s.Address = "10.0.0.6:7946"
	return inputIs(func(in *Input) { in.Servers = []observed.Server{s} })
}

func clientIsCutOff(kind ledger.ClientKind) func(*pool) {
	return inputIs(func(in *Input) {
		key := ledger.ClientKey{Node: "edge-2", Addr: netip.MustParseAddr("10.0.0.9"), Kind: kind}
		in.CutOff = []ledger.Vanished{{ClientKey: key, Heard: now, Since: now}}
	})
}

func requestsFail(verdict loadstats.Verdict) func(*pool) {
	return func(p *pool) {
		p.expectProblem(time.Minute, "") // Reports about a new endpoint are not trusted.
		verdict.Addr, verdict.Fails, verdict.Corroborated = p.members[webMembers[0]].Endpoint.Addr, true, true
		p.reports = map[string][]loadstats.Verdict{"web": {verdict}}
	}
}

func partsOfAFleet() []part {
	addr := netip.MustParseAddrPort("10.0.0.1:81") // The first endpoint of web.
	overHTTP := func(p *pool) { p.registerOverHTTP(webMembers[0]) }
	lostByGossip := memberIs(func(m *fleet.Member) { m.Liveness = fleet.Dead })
	rejected := func(service, reason string) func(*pool) { // The service is unknown if the metadata is unusable.
		return func(p *pool) {
			p.members = append(slices.Clone(p.members), &fleet.Member{
				ID: uuid.Max, Service: service, Quarantine: reason,
				Liveness: fleet.Alive, Since: now, Gossip: netip.MustParseAddrPort("10.0.0.9:7946"),
			})
		}
	}
	cannotConnect := agentFails(func(in *observed.AgentEvidence, agent *fleet.Member) { in.Connected[agent.ID.String()] = false })
	oneMachine := func(verdict probe.Verdict) func(*pool) {
		return together(func(p *pool) { p.withoutLabels() }, probesFind(verdict, "cart", "web"))
	}
	nothingArrives := func(*pool) {}
	return []part{{
		name: "application",
		disappears: []fault{
			{"it crashes", probesFind(probe.Dead, "web"), "problem part: 1 of 3 endpoints went down"},
			{"it crashes under rollcall run", func(p *pool) {
				p.shutDown(fleet.Left, webMembers[0])
				p.crash(webMembers[0], fleet.Draining, &fleet.Crashes{ExitCode: 7, Final: true})
			}, "problem part: 1 of 3 endpoints went down"},
			{"it keeps crashing under rollcall run", func(p *pool) {
				p.crash(webMembers[0], fleet.Unhealthy, &fleet.Crashes{ExitCode: 7, Restarts: 5})
			}, "problem crash_loop: code 7"},
			{"it crashes before it is healthy, and is not restarted", nothingArrives, "unseen: it has never registered"},
			{"its whole service has been dead for an hour", func(p *pool) {
				p.setVerdict("web", probe.Dead, 1, 2, 3)
				p.expectProblem(0, "empty")
				p.forgetWeb()
			}, "problem empty: no endpoint in service for 1h"},
		},
		hangs: []fault{
			{"its health check times out", probesFind(probe.Hanging, "web"), "problem part: 1 of 3 endpoints went down"},
			{"only its requests hang", inputIs(func(in *Input) {
				in.Stalled = map[string][]loadstats.StalledEndpoint{"web": {{Addr: addr, Since: now, Requests: 50}}}
			}), "problem stalled: 10.0.0.1:81"},
		},
		misconfigured: []fault{
			{"it fails its health check", probesFind(probe.Failing, "web"), "problem part: 1 of 3 endpoints went down"},
			{"it fails every request", requestsFail(loadstats.Verdict{}), "problem lying: all requests to 10.0.0.1:81 fail"},
			{"it registers a wrong port over HTTP", inputIs(func(in *Input) {
				in.Unready = []observed.UnreadyEndpoint{{Service: "pay", Addr: addr, Failure: "it refuses connections", Since: now, Last: now}}
			}), "note unready: will not be registered"},
		},
	}, {
		name: "rollcall run and rollcall register",
		disappears: []fault{
			{"it dies with its application", together(lostByGossip, probesFind(probe.Dead, "web")), "problem part: went down"},
		},
		hangs: []fault{{"it is frozen", together(lostByGossip, probesFind(probe.Silent, "web")), "problem part: went down"}},
		misconfigured: []fault{
			{"it lacks its service's key", rejected("web", "no signature"), "problem refused: no signature"},
			{"it is of a release with another format", rejected("", "format version 2"), "note refused: format version 2"},
		},
	}, {
		name:       "agent",
		disappears: []fault{{"it is killed", agentFails(killAgent), "problem no_agent: machine web-1 (10.0.0.1) has not responded"}},
		hangs:      []fault{{"it is frozen", agentFails(killAgent), "problem no_agent: restart rollcall agent there"}},
		misconfigured: []fault{{"it has another machine's name", together(agentReports(agentproto.MachineReport{}), func(p *pool) {
			twin := p.in.Agents[0]
			twin.IP = twin.IP.Next()
			p.in.Agents = append(p.in.Agents, twin)
		}), "note same_name: web-1"}},
	}, {
		name: "container engine, and the agent's link to it",
		disappears: []fault{
			{"it stops", agentReports(agentproto.MachineReport{EngineError: "no such file"}), "problem no_engine: no such file"},
		},
		hangs: []fault{{"it does not answer", agentReports(agentproto.MachineReport{EngineError: "timeout"}), "problem no_engine: timeout"}},
		misconfigured: []fault{{"a container has invalid labels", agentReports(agentproto.MachineReport{
			Unserved: []agentproto.UnservedContainer{{Container: "shop", Reason: "no port", Refused: true}},
		}), "note container: no port"}},
	}, {
		name: "machine",
		disappears: []fault{
			{"it loses power", oneMachine(probe.Silent), "problem machine: machine 10.0.0.1: all 2 endpoints"},
			{"its whole zone does", probesFind(probe.Silent, "cart", "web"), "problem zone: zone a"},
			{"it had only an agent", agentFails(func(in *observed.AgentEvidence, agent *fleet.Member) {
				killAgent(in, agent)
				in.MachineAnswers[agent.ID.String()] = false
			}), "problem no_agent: nothing else on that machine responds"},
		},
		hangs: []fault{{"it is overloaded", oneMachine(probe.Hanging), "problem machine: machine 10.0.0.1"}},
		misconfigured: []fault{
			{"it reboots without its agent", memberIs(func(m *fleet.Member) {
				m.Liveness, m.Registered = fleet.Dead, fleet.Registered{By: "10.0.0.1", Watched: true, Refused: true, Unconfirmed: true}
			}), "problem unconfirmed: has not returned after an outage"},
			{"it is a clone of another", inputIs(func(in *Input) {
				in.Clones = []Clone{{Name: "web-1", Addresses: []netip.Addr{addr.Addr(), addr.Addr().Next()}, Since: now}}
			}), "problem cloned: web-1"},
		},
	}, {
		name:       "EDS server, and the link to another one",
		disappears: []fault{{"it dies or is cut off", otherServerIs(observed.Server{}), "problem silent: EDS server 10.0.0.6:7946"}},
		hangs: []fault{
			{"it is frozen", otherServerIs(observed.Server{}), "problem silent: does not respond"},
			{"it answers, but has stopped deciding", otherServerIs(observed.Server{Reached: true}), "problem disagrees: different endpoints"},
		},
		misconfigured: []fault{
			{"its flags differ", inputIs(func(in *Input) {
				in.Flags = []observed.ServerFlags{
					{Address: "10.0.0.5:7946", Started: now.Add(-time.Hour), Values: map[string]string{"--near": "zone"}},
					{Address: "10.0.0.6:7946", Started: now.Add(-time.Hour), Values: map[string]string{"--near": "off"}},
				}
			}), "problem flags: --near"},
			{"it was rebuilt and has founded a second fleet", inputIs(func(in *Input) {
				in.OtherFleet = OtherFleet{FoundedAt: now, Senders: []netip.Addr{netip.MustParseAddr("10.0.0.6")}}
			}), "problem refounded: another fleet's gossip from 10.0.0.6"},
			{"its clock is wrong", otherServerIs(observed.Server{Reached: true, Agrees: true, Offset: time.Hour}), "problem clock: differ by 1h"},
			{"it lacks the servers' key", rejected("", "it is not signed"), "note refused: it is not signed"},
			{"it has too few file descriptors", inputIs(func(in *Input) { in.CheckSkippedAt = now }), "problem descriptors: skips"},
			{"a file that it reloads is invalid", inputIs(func(in *Input) {
				in.Files = []reload.Problem{{Files: "tokens", Text: "line 3"}}
			}), "problem file: line 3"},
			{"its certificate has expired", inputIs(func(in *Input) {
				in.Certificates = []Certificate{{"--xds-cert", "eds.pem", now.Add(-time.Hour), now}}
			}), "problem expired: --xds-cert"},
		},
	}, {
		name: "EDS server's disk",
		disappears: []fault{{"the database is deleted", inputIs(func(in *Input) {
			in.DiskError = errors.New("the database was deleted while in use")
		}), "problem disk: was deleted"}},
		hangs: []fault{{"a write blocks", inputIs(func(in *Input) {
			in.DiskError = errors.New("a write has not finished for 30s")
		}), "problem disk: has not finished"}},
		misconfigured: []fault{
			{"it is too small", inputIs(func(in *Input) { in.DiskError = syscall.ENOSPC }), "problem disk: no space left on device"},
		},
	}, {
		name:       "Envoy",
		disappears: []fault{{"it is killed", inputIs(func(in *Input) { in.Envoys = nil }), "unseen: it closes its connection, as in a normal stop"}},
		hangs: []fault{
			{"it is slow", inputIs(func(in *Input) { in.Envoys = []ledger.Envoy{laggingEnvoy("edge", time.Minute)} }), "problem behind: edge"},
			{"it is frozen", clientIsCutOff(ledger.KindEnvoy), "problem cut_off: edge-2"},
		},
		misconfigured: []fault{
			{"it rejects an update", inputIs(func(in *Input) { in.Envoys = []ledger.Envoy{nackingEnvoy("edge")} }), "problem refusing: edge"},
			{"it lacks a service", inputIs(func(in *Input) { in.Envoys = []ledger.Envoy{envoySubscribedTo("edge", "cart")} }), "note unasked: web"},
		},
	}, {
		name:       "link from a client to an EDS server",
		disappears: []fault{{"an Envoy's packets are lost", clientIsCutOff(ledger.KindEnvoy), "problem cut_off: edge-2"}},
		hangs: []fault{
			{"a gRPC application's stream times out", clientIsCutOff(ledger.KindGRPC), "note cut_off: edge-2"},
			{"a REST client stops polling", clientIsCutOff(ledger.KindPoller), "note cut_off: edge-2"},
		},
		misconfigured: []fault{
			{"the policy denies a service", inputIs(func(in *Input) {
				in.Envoys[0].Services = []ledger.Progress{{Name: "cart"}, {Name: "web", Denied: "the policy"}}
			}), "problem denied: no endpoints of web"},
			{"the client has a wrong address or certificate", nothingArrives, "unseen: it has never connected"},
		},
	}, {
		name: "link from an Envoy to an endpoint",
		disappears: []fault{{"one zone loses it", requestsFail(loadstats.Verdict{Zone: fleet.Locality{Zone: "b"}}),
			"problem partition: from zone b"}},
		hangs: []fault{{"requests time out", inputIs(func(in *Input) {
			in.Traffic = map[string]loadstats.Traffic{"web": {Requests: loadstats.Requests{Done: 300, Failed: 100}}}
		}), "problem failing: 33% of attempts"}},
		misconfigured: []fault{
			{"a firewall blocks the port", requestsFail(loadstats.Verdict{}), "problem lying: its health check passes"},
			{"it does, and the Envoy sends no load reports", nothingArrives, "unseen: only the Envoy knows"},
		},
	}, {
		name: "link from an EDS server to an endpoint",
		disappears: []fault{
			{"the one to a machine breaks", oneMachine(probe.Contradicted), "problem machine: EDS server 10.0.0.5:7946 cannot reach machine 10.0.0.1"},
			{"all of them break", func(p *pool) {
				p.setVerdict("cart", probe.Silent, 1, 2, 3)
				p.setVerdict("web", probe.Silent, 1, 2, 3)
			}, "problem isolated: cannot reach any endpoint"},
		},
		hangs: []fault{{"most of a service times out", func(p *pool) { p.setVerdict("web", probe.Silent, 1, 2, 3) },
			"problem guard: do not respond"}},
		misconfigured: []fault{{"a firewall blocks one port", probesFind(probe.Contradicted, "web"), "problem guard: kept 1 of 3"}},
	}, {
		name:       "gossip between a member and the EDS servers",
		disappears: []fault{{"it breaks, and no probe contradicts that", lostByGossip, "problem part: went down"}},
		hangs: []fault{{"a new member's UDP packets are dropped", rejected("web", "it has not answered this server"),
			"problem refused: has not answered"}},
		misconfigured: []fault{
			{"the member has a wrong key, fleet name or seed", nothingArrives, "unseen: it has never joined"},
		},
	}, {
		name:          "tunnel from an agent to an EDS server",
		disappears:    []fault{{"a firewall starts to block it", cannotConnect, "problem no_agent: is running, but has not been connected"}},
		hangs:         []fault{{"it times out", cannotConnect, "problem no_agent: is running"}},
		misconfigured: []fault{{"the agent has a wrong key, fleet name or seed", nothingArrives, "unseen: it has never joined"}},
	}, {
		name: "registration over HTTP or through Consul's API",
		disappears: []fault{
			{"the renewals stop", together(overHTTP, lostByGossip), "note late: has stopped renewing"},
			{"they stop because the agent that relayed them was stopped", together(overHTTP, lostByGossip, func(p *pool) {
				p.members = append(slices.Clone(p.members), &fleet.Member{
					ID: uuid.Max, Role: fleet.RoleAgent, Liveness: fleet.Left, Gossip: netip.MustParseAddrPort("10.0.0.1:7946"),
				})
			}), "note late: the agent on its machine has shut down"},
		},
		hangs: []fault{{"a Consul TTL check expires", together(overHTTP, memberIs(func(m *fleet.Member) {
			m.Endpoint.Health = fleet.Unhealthy
		})), "problem part: went down"}},
		misconfigured: []fault{
			{"Consul's API rejects it", inputIs(func(in *Input) {
				in.RejectedRegistrations = []observed.RejectedRegistration{{Service: "pay", Sender: addr.Addr(), Reason: "no port", Since: now, Last: now}}
			}), "problem rejected: no port"},
			{"two services use one port", inputIs(func(in *Input) {
				in.ReplacedServices = []observed.ReplacedService{{Addr: addr, Service: "pay", Replacement: "web", Since: now}}
			}), "problem replaced: give each service its own port"},
		},
	}, {
		name:          "receiver of notifications",
		disappears:    []fault{{"it refuses connections", inputIs(func(in *Input) { in.NotifyError = "refused" }), "problem unsent: refused"}},
		hangs:         []fault{{"it times out", inputIs(func(in *Input) { in.NotifyError = "timeout" }), "problem unsent: timeout"}},
		misconfigured: []fault{{"its URL is wrong", inputIs(func(in *Input) { in.NotifyError = "404" }), "problem unsent: 404"}},
	}, {
		name:          "reader of DNS, Consul's catalog or the metrics",
		disappears:    []fault{{"it stops asking", nothingArrives, "unseen: readers have no session"}},
		hangs:         []fault{{"it keeps an old answer", nothingArrives, "unseen: readers acknowledge nothing"}},
		misconfigured: []fault{{"it asks another server", nothingArrives, "unseen: its queries never arrive"}},
	}}
}

func TestStatusTellsTheTruthAboutEveryComponentAndLink(t *testing.T) {
	for _, part := range partsOfAFleet() {
		for mode, faults := range map[string][]fault{
			"disappears": part.disappears, "hangs": part.hangs, "is misconfigured": part.misconfigured,
		} {
			if len(faults) == 0 {
				t.Errorf("the list does not say what happens when the %s %s", part.name, mode)
			}
			for _, f := range faults {
				t.Run(part.name+"/"+mode+"/"+f.what, func(t *testing.T) {
					p := newPool(t)
					f.inject(p)
					assertVerdict(t, p.verdictAfter(admissionGracePeriod), f.want)
				})
			}
		}
	}
}

// verdictAfter returns the verdict of the pool's only server after the given time.
func (p *pool) verdictAfter(d time.Duration) client.Verdict {
	p.advance(d)
	return MergeReports([]Report{p.reportAs("10.0.0.5:7946")}, nil)
}

func assertVerdict(t *testing.T, v client.Verdict, want string) {
	t.Helper()
	head, text, _ := strings.Cut(want, ": ")
	severity, kind, _ := strings.Cut(head, " ")
	matches := func(f client.Seen) bool { return f.Kind == kind && strings.Contains(f.Text, text) }
	isTrue := map[string]bool{
		"problem": len(v.Problems) > 0 && matches(v.Problems[0]),
		"note":    len(v.Problems) == 0 && slices.ContainsFunc(v.Notes, matches),
		"unseen":  len(v.Problems)+len(v.Notes) == 0,
	}
	if !isTrue[severity] {
		t.Errorf("want %q, got the problems %+v and the notes %+v", want, v.Problems, v.Notes)
	}
}
