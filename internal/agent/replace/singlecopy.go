package replace

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/agent"
	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
)

// singleCopy says whether only the pinned copy of a service gets connections. A new container would then never be in service.
type singleCopy struct {
	agent.ServiceStatus
	service string
}

// findSingleCopy asks the agents about the service, and about the others that its old containers register. Without an answer
// the run goes on, because it keeps the old container unless the new one is served.
func (o Options) findSingleCopy(ctx context.Context, old []containers.Info) singleCopy {
	services := []string{o.Service}
	for _, c := range old {
		for _, other := range containers.ServicesOf(c.Labels) {
			if !slices.Contains(services, other) {
				services = append(services, other)
			}
		}
	}
	for _, service := range services {
		for _, socket := range o.Stop.Agents {
			if status, err := agent.QueryService(ctx, socket, service); err == nil && status.IsSingleCopy {
				return singleCopy{status, service}
			}
		}
	}
	return singleCopy{}
}

// container returns the name of the pinned container, or "" if the pin has none, and whether it is on another machine.
func (c singleCopy) container() (name string, isElsewhere bool) {
	name, machine, isContainer := strings.Cut(c.PinnedCopy, "@")
	if !isContainer {
		return "", false
	}
	return name, machine != c.Machine
}

// refuse returns the error for the update p. safeUpdate gives the commands that remove the containers of the hazards before
// they start a new one.
func (c singleCopy) refuse(p storagePlan, safeUpdate func([]hazard) string) error {
	lines := []string{fmt.Sprintf("only one copy of %s may get connections, so a new container cannot take over while the "+
		"old one runs", c.service)}
	name, isElsewhere := c.container()
	if isElsewhere {
		lines = append(lines, fmt.Sprintf("Its data is in %s, so update it on that machine.", c.PinnedCopy))
	} else {
		lines = append(lines, "To update safely, accept a short outage, and "+safeUpdate(predecessors(p, name)))
	}
	if name != "" && !isElsewhere {
		lines = append(lines, fmt.Sprintf("The pin follows the name %s. If the new container has another, move the pin on "+
			"an EDS server: rollcall pin %s NAME@%s", name, shellword.Quote(c.service), c.Machine))
	}
	return refuse(errorOfLines(lines))
}

// predecessors returns a hazard for each old container that must stop, followed by those of the storage. If the pinned
// container is among the old ones, the other copies are left alone, so that their data never replaces its own.
func predecessors(p storagePlan, pinned string) (hazards []hazard) {
	if i := slices.IndexFunc(p.old, func(c containers.Info) bool { return c.Name == pinned }); i >= 0 {
		p.others = slices.Concat(p.others, p.old[:i], p.old[i+1:])
		p.old = p.old[i : i+1]
	}
	for _, c := range p.old {
		hazards = append(hazards, hazard{kind: sharedWithOld, container: c})
	}
	return append(hazards, p.hazards()...)
}

// refuseSingleCopy gives the user's command the name of the pinned container, unless it has a name.
func (s commandStarter) refuseSingleCopy(ctx context.Context, c singleCopy, p storagePlan) error {
	run, isRun := parseRunCommand(s.Command)
	isNameFlag := func(arg string) bool { return arg == "--name" || strings.HasPrefix(arg, "--name=") }
	if name, _ := c.container(); isRun && name != "" && !slices.ContainsFunc(s.Command[:run.imageAt], isNameFlag) {
		s.Command = slices.Insert(slices.Clone(s.Command), run.flagsAt, "--name", name)
	}
	return c.refuse(p, func(hazards []hazard) string { return s.safeUpdate(ctx, hazards, p.writes) })
}
