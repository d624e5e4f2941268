package replace

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// describeHazards explains the first hazard. It gives the safe way to update before the way to overrule the check, because
// people run the first command that they see. composeService is empty without Compose.
func describeHazards(hazards []hazard, safeUpdate, composeService string) error {
	first := hazards[0]
	lines := []string{first.String()}
	switch first.kind {
	case sharedByNew:
		lines = append(lines, "Run only one copy of such an application.")
	case sharedWithOther:
		lines = append(lines, fmt.Sprintf("If %s is its predecessor, accept a short outage, and %s", first.container.Name, safeUpdate))
	default:
		lines = append(lines, "To update safely, accept a short outage, and "+safeUpdate)
	}
	if flags := allowFlags(hazards, true); flags != "" {
		lines = append(lines, "If the data in the anonymous volume is disposable, as with a cache, add "+flags)
	}
	if flags := allowFlags(hazards, false); flags != "" {
		if composeService != "" {
			flags += ", or give " + composeService + " the setting deploy: {update_config: {order: start-first}}"
		}
		lines = append(lines, "If the application only reads the mount, add :ro to it. If two containers can share it, "+
			"as with uploads, add "+flags)
	}
	return errorOfLines(lines)
}

// errorOfLines cleans each line separately, so that only the line breaks between them remain.
func errorOfLines(lines []string) error {
	for i, line := range lines {
		lines[i] = sanitize.Clean(line)
	}
	return errors.New(strings.Join(lines, "\n"))
}

func (h hazard) String() string {
	if h.kind == leftBehind {
		return fmt.Sprintf("%s keeps %s in the anonymous volume %s, and a new container would start without that data",
			h.container.Name, h.mount.Path, h.mount.Volume)
	}
	writers := h.container.Name + " and the new container"
	switch {
	case h.kind == sharedByNew:
		writers = "several new containers"
	case !isActive(h.container):
		writers = h.container.Name + ", which is stopped but will start with the engine or with Compose, and the new container"
	}
	return fmt.Sprintf("%s would write to the same storage (%s at %s), which destroys a database",
		writers, storageName(h.mount), h.mount.Path)
}

// allowFlags returns the flags that overrule either the hazards of the kind leftBehind, or all others.
func allowFlags(hazards []hazard, isLeftBehind bool) string {
	var flags []string
	for _, h := range hazards {
		flag := shellword.Join([]string{"--allow-mount", h.mount.Path})
		if (h.kind == leftBehind) == isLeftBehind && !slices.Contains(flags, flag) {
			flags = append(flags, flag)
		}
	}
	return strings.Join(flags, " ")
}

// safeUpdate says how to update by stopping the old container first. writes has the mounts of the user's command.
func (s commandStarter) safeUpdate(ctx context.Context, hazards []hazard, writes []containers.Mount) string {
	hazards = ofPredecessors(hazards)
	if volumes := ofSeveralCopies(hazards); volumes != "" {
		return "update one copy at a time: remove it, and give its successor its volume (" + volumes + ")"
	}
	steps := s.removalCommands(hazards)
	run, isRun := parseRunCommand(s.Command)
	if isRun && run.imageAt < len(s.Command) {
		steps = s.withPull(ctx, s.Command[run.imageAt], steps)
	}
	var volumeFlags []string
	canAddFlags := isRun
	for _, m := range anonymousVolumes(hazards) {
		volumeFlags = append(volumeFlags, "-v", m.Volume+":"+m.Path)
		canAddFlags = canAddFlags && !hasPath(writes, m.Path)
	}
	if len(volumeFlags) > 0 && !canAddFlags {
		return fmt.Sprintf("start the new container with %s after you have run: %s",
			shellword.Join(volumeFlags), strings.Join(steps, " && "))
	}
	command := slices.Insert(slices.Clone(s.Command), run.flagsAt, volumeFlags...)
	return "run: " + strings.Join(append(steps, shellword.Join(command)), " && ")
}

// safeUpdate says how to update a service of the Compose file by stopping the old container first. Compose does that by
// itself for its own containers, and hands over their anonymous volumes unless the file mounts something else there.
func (s *composeStarter) safeUpdate(ctx context.Context, hazards []hazard, writes []containers.Mount, upCommand, name string) string {
	hazards = ofPredecessors(hazards)
	foreign := slices.DeleteFunc(slices.Clone(hazards), func(h hazard) bool { return s.project.owns(h.container) })
	steps := s.removalCommands(foreign)
	if service := s.project.Services[name]; service.Image != "" && service.Build == nil {
		steps = s.withPull(ctx, service.Image, steps)
	}
	steps = append(steps, upCommand+" "+name)
	var edits []string
	if wanted, _ := s.project.Services[name].replicas(); wanted > 1 && slices.ContainsFunc(hazards, isSharing) {
		edits = append(edits, "give "+name+" only one replica in the Compose file, then ")
	}
	for _, m := range anonymousVolumes(hazards) {
		if hasPath(writes, m.Path) || slices.Contains(anonymousVolumes(foreign), m) {
			edits = append(edits, fmt.Sprintf("mount the external volume %s at %s in the Compose file, then ", m.Volume, m.Path))
		}
	}
	return strings.Join(edits, "") + "run: " + strings.Join(steps, " && ")
}

func isSharing(h hazard) bool { return h.kind != leftBehind }

// ofSeveralCopies lists the anonymous volumes that would be left behind, if they belong to more than one container. No single
// command can then start all their successors.
func ofSeveralCopies(hazards []hazard) string {
	var volumes []string
	copies := make(map[string]bool)
	for _, h := range hazards {
		if h.kind == leftBehind {
			copies[h.container.ID] = true
			volumes = append(volumes, h.container.Name+": "+shellword.Join([]string{"-v", h.mount.Volume + ":" + h.mount.Path}))
		}
	}
	if len(copies) < 2 {
		return ""
	}
	return strings.Join(volumes, "; ")
}

// ofPredecessors returns the hazards of the containers that must stop. Advice never removes an unrelated container, such as
// a backup job, if the application's own container is known.
func ofPredecessors(hazards []hazard) []hazard {
	if len(hazards) == 0 {
		return nil
	}
	first := hazards[0].container
	return slices.DeleteFunc(slices.Clone(hazards), func(h hazard) bool {
		isUnrelated := h.kind == sharedWithOther && h.container.ID != first.ID && h.container.Running
		return h.kind == sharedByNew || isUnrelated
	})
}

// removalCommands returns the commands that stop and remove the containers of the hazards, and keep their volumes.
func (o Options) removalCommands(hazards []hazard) (commands []string) {
	add := func(args ...string) {
		if command := o.engineProgram() + " " + shellword.Join(args); !slices.Contains(commands, command) {
			commands = append(commands, command)
		}
	}
	for _, h := range hazards {
		c := h.container
		if c.AutoRemove && slices.ContainsFunc(c.Writable, isAnonymous) {
			// The engine deletes the anonymous volumes of such a container, unless another container refers to them.
			add("create", "--volumes-from", c.Name, shortImageID(c), "true")
		}
		add("stop", c.Name)
		if !c.AutoRemove {
			add("rm", c.Name)
		}
	}
	return commands
}

// withPull puts the pull of a missing image before the commands that remove containers. Otherwise the outage would last as
// long as the download, and a mistyped name would leave the service without a container.
func (o Options) withPull(ctx context.Context, image string, removals []string) []string {
	if len(removals) == 0 || !containers.LacksImage(ctx, o.Stop.Engine, image) {
		return removals
	}
	return slices.Insert(removals, 0, shellword.Join([]string{o.engineProgram(), "pull", image}))
}

// anonymousVolumes returns one of the volumes that would be left behind at each path.
func anonymousVolumes(hazards []hazard) (list []containers.Mount) {
	for _, h := range hazards {
		if h.kind == leftBehind && !hasPath(list, h.mount.Path) {
			list = append(list, h.mount)
		}
	}
	return list
}

func hasPath(mounts []containers.Mount, path string) bool {
	return slices.ContainsFunc(mounts, func(m containers.Mount) bool { return m.Path == path })
}
