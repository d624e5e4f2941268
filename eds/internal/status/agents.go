package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const (
	// containerStartPeriod is how long a container may take to pass its first health check before it gets a note.
	containerStartPeriod = 5 * time.Second
	// maxListedContainers is higher than maxListedPerKind, because these notes are the only listing of the containers.
	maxListedContainers = 50
)

// checkAgents reports what is wrong on the machines that have an agent.
func (s *statusBuilder) checkAgents(in Input) {
	for _, a := range in.Agents {
		if a.EngineError != "" {
			s.addProblem(finding.KindEngineLost, client.Finding{
				Name:  a.Name,
				Since: a.EngineLostAt,
				Symptom: fmt.Sprintf("the agent on machine %s has lost its container engine, so new containers are not "+
					"registered: %s", a.Name, a.EngineError),
			})
		}
	}
	s.checkCalls(in)
	s.checkUnservedContainers(in.Now, in.Agents)
	s.checkStrandedContainers(in.Agents)
	s.checkSelfRegisteredContainers(in)
	s.checkUnconfirmedMachines(in.Snapshot)
	s.checkMachineNames(in.Snapshot, in.Agents)
	s.checkOverrideNames(in)
}

// checkUnservedContainers adds a note for each container that its agent has refused or that has never passed a check.
func (s *statusBuilder) checkUnservedContainers(now time.Time, agents []observed.AgentReport) {
	listed, omitted := 0, 0
	for _, a := range agents {
		omitted += max(0, a.Omitted)
		for _, c := range a.Unserved {
			// A start time in the future only shows that the machine's clock is ahead.
			if !c.Refused && now.Sub(c.Since).Abs() < containerStartPeriod {
				continue
			}
			listed++
			if listed > maxListedContainers {
				omitted++
				continue
			}
			text := describeUnserved(a.Name, c)
			if c.Service != "" {
				text = c.Service + ": " + text
			}
			s.addNote(alwaysListed, finding.KindContainer,
				client.Finding{Service: c.Service, Name: a.Name + "/" + c.Container, Since: c.Since, Symptom: text})
		}
	}
	if omitted > 0 && listed > 0 {
		s.addNote(alwaysListed, finding.KindContainer, client.Finding{
			Name:    "more",
			Symptom: plural.Phrase(omitted, "more container is", "more containers are") + " not served",
			Advice:  "run this on each machine",
			Command: checkAgentCommand,
		})
	}
}

func describeUnserved(machine string, c agentproto.UnservedContainer) string {
	return fmt.Sprintf("container %s on machine %s is not served: %s", c.Container, machine, c.Reason)
}

func machineNameOf(m *fleet.Member) string {
	return sanitize.Clean(cmp.Or(m.Endpoint.Tags[agentproto.TagMachine], m.Registered.By))
}

// checkUnconfirmedMachines reports the machines whose agent has not returned after an outage or a restore.
func (s *statusBuilder) checkUnconfirmedMachines(snap *registry.Snapshot) {
	byMachine := make(map[string][]*fleet.Member)
	for _, m := range snap.Members {
		if m.Registered.Unconfirmed && m.Registered.Refused {
			byMachine[machineNameOf(m)] = append(byMachine[machineNameOf(m)], m)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byMachine)) {
		members := byMachine[name]
		s.addProblem(finding.KindUnconfirmed, client.Finding{
			Name:    name,
			Since:   members[0].Since,
			Symptom: fmt.Sprintf("the agent of machine %s has not returned after an outage or a restore", name),
			Advice: fmt.Sprintf("%s out of service until an agent confirms what runs there, because the ports may now belong "+
				"to other containers; start rollcall agent there", plural.Phrase(len(members), "endpoint stays", "endpoints stay")),
		})
	}
}

// checkMachineNames adds a note for each name that the agents of several machines use.
func (s *statusBuilder) checkMachineNames(snap *registry.Snapshot, agents []observed.AgentReport) {
	ipsByName := make(map[string][]string)
	add := func(name, ip string) {
		if name != "" && !slices.Contains(ipsByName[name], ip) && len(ipsByName[name]) < maxListedPerKind {
			ipsByName[name] = append(ipsByName[name], ip)
		}
	}
	for _, a := range agents {
		add(a.Name, a.IP.String())
	}
	for _, m := range snap.Members { // These cover the agents that are connected to other servers.
		if m.Registered.Watched && m.Liveness == fleet.Alive {
			add(m.Endpoint.Tags[agentproto.TagMachine], m.Registered.By)
		}
	}
	maps.DeleteFunc(ipsByName, func(_ string, ips []string) bool { return len(ips) < 2 })
	for i, name := range slices.Sorted(maps.Keys(ipsByName)) {
		s.addNote(1+i, finding.KindSameName, client.Finding{
			Name: sanitize.Clean(name),
			Symptom: fmt.Sprintf("the machines at %s have the same name, %s, so rollcall drain --machine would drain all of them",
				strings.Join(slices.Sorted(slices.Values(ipsByName[name])), " and "), sanitize.Clean(name)),
			Advice: "give each agent its own --name",
		})
	}
}
