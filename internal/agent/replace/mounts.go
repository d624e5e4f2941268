package replace

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// This file gathers the facts for storagePlan from the engine, the command line and the Compose file.

// checkStorage returns a refusal if the user's command would put data at risk.
func (s commandStarter) checkStorage(ctx context.Context, running, stopped []containers.Info) error {
	old := running
	if len(running) == 0 && len(stopped) > 0 {
		old = stopped[len(stopped)-1:]
	}
	all, err := s.findEvery(ctx)
	if err != nil {
		return err
	}
	run, isRun := parseRunCommand(s.Command)
	writes := run.flags.writableMounts(all)
	if !isRun { // A script is assumed to mount what the service's containers have.
		for _, c := range slices.Concat(running, stopped) {
			writes = append(writes, slices.DeleteFunc(slices.Clone(c.Writable), isAnonymous)...)
		}
	}
	p := s.newStoragePlan(writes, old, all)
	if pinned := s.findSingleCopy(ctx, p.old); pinned.IsSingleCopy {
		return s.refuseSingleCopy(ctx, pinned, p)
	}
	if !isRun && len(old) == 0 {
		return s.checkFirstScript(p)
	}
	if isRun {
		p.newCount = len(running)
	}
	if hazards := p.hazards(); len(hazards) > 0 {
		return refuse(describeHazards(hazards, s.safeUpdate(ctx, hazards, p.writes), ""))
	}
	return nil
}

// checkFirstScript refuses a script for a service without containers, if a container without rollcall's labels could be its
// predecessor. Nothing shows what such a script mounts.
func (s commandStarter) checkFirstScript(p storagePlan) error {
	for _, c := range p.others {
		if !mayRun(c) || len(containers.ServicesOf(c.Labels)) > 0 {
			continue
		}
		for _, m := range c.Writable {
			if !slices.Contains(p.allowed, m.Path) {
				return refuse(errors.New(sanitize.Clean(fmt.Sprintf("the service %s has no container yet, so it is "+
					"unknown whether your script mounts the storage %s, to which the container %s writes; if that is an "+
					"earlier copy of the application, remove it, and in any case start the first one yourself: %s",
					s.Service, storageName(m), c.Name, shellword.Join(s.Command)))))
			}
		}
	}
	return nil
}

// checkStartedStorage returns an error if a container that a script has started shares storage after all.
func (o Options) checkStartedStorage(ctx context.Context, fresh containers.Info) error {
	all, err := o.findEvery(ctx)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(c containers.Info) bool { return c.ID == fresh.ID })
	if hazards := o.newStoragePlan(fresh.Writable, nil, all).hazards(); len(hazards) > 0 {
		return describeHazards(hazards, commandStarter{o}.safeUpdate(ctx, hazards, nil), "")
	}
	return nil
}

// checkStorage returns a refusal if new containers from the Compose file would put data at risk.
func (s *composeStarter) checkStorage(ctx context.Context, running []containers.Info, upCommand string) error {
	groups, err := s.project.groupsToUpdate(s.Service, running)
	if err != nil {
		return err
	}
	all, err := s.findEvery(ctx)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		p := s.planStorage(name, all)
		if pinned := s.findSingleCopy(ctx, p.old); pinned.IsSingleCopy {
			return pinned.refuse(p, func(hazards []hazard) string { return s.safeUpdate(ctx, hazards, p.writes, upCommand, name) })
		}
		if hazards := p.hazards(); len(hazards) > 0 {
			return refuse(describeHazards(hazards, s.safeUpdate(ctx, hazards, p.writes, upCommand, name), name))
		}
	}
	return nil
}

// planStorage describes the update of a service in the Compose file. all has every container of the machine.
func (s *composeStarter) planStorage(name string, all []containers.Info) storagePlan {
	var running, stale, foreign, rest []containers.Info
	for _, c := range all {
		isReplica := s.project.owns(c) && c.Labels[containers.ComposeServiceLabel] == name
		switch {
		case isReplica && isActive(c):
			running = append(running, c)
		case isReplica:
			c.RestartPolicy = "always" // Compose starts it again, whatever its policy.
			if s.isOfService(c.Labels) {
				c.RestartPolicy = "" // It cannot return, because the run removes it.
			}
			stale = append(stale, c)
		case c.Running && s.isOfService(c.Labels) && !s.project.owns(c):
			foreign = append(foreign, c)
		default:
			rest = append(rest, c)
		}
	}
	old := running
	if len(running) == 0 { // The application may have been started with docker run until now.
		old = slices.Concat(stale, foreign)
	}
	service := s.project.Services[name]
	p := s.newStoragePlan(s.project.writableMounts(name, all), old, slices.Concat(stale, foreign, rest))
	wanted, _ := service.replicas()
	p.newCount = max(wanted, len(running))
	p.isStartFirst = service.Deploy.UpdateConfig.Order == "start-first"
	return p
}

func (o Options) findEvery(ctx context.Context) ([]containers.Info, error) {
	return o.findAll(ctx, func(containers.Summary) bool { return true })
}

// newStoragePlan returns the plan for one new container. all may include the old containers.
func (o Options) newStoragePlan(writes []containers.Mount, old, all []containers.Info) storagePlan {
	p := storagePlan{service: o.Service, writes: resolveMounts(writes), allowed: o.AllowedMounts}
	for _, c := range old {
		c.Writable = resolveMounts(c.Writable)
		p.old = append(p.old, c)
	}
	for _, c := range all {
		if !slices.ContainsFunc(old, func(other containers.Info) bool { return other.ID == c.ID }) {
			c.Writable = resolveMounts(c.Writable)
			p.others = append(p.others, c)
		}
	}
	return p
}

// resolveMounts follows symbolic links, and leaves out sockets, pipes and devices, which are made to be shared.
func resolveMounts(mounts []containers.Mount) (resolved []containers.Mount) {
	for _, m := range mounts {
		if target, err := filepath.EvalSymlinks(m.Source); err == nil && m.Source != "" {
			m.Source = target
		}
		info, err := os.Stat(m.Source)
		isSpecial := err == nil && info.Mode()&(os.ModeSocket|os.ModeNamedPipe|os.ModeDevice) != 0
		if !isSpecial && !slices.Contains(resolved, m) {
			resolved = append(resolved, m)
		}
	}
	return resolved
}

// newMount returns the mount for a source, which is either a path or the name of a volume.
func newMount(source, target string, isBind bool) containers.Mount {
	if !isBind {
		return containers.Mount{Volume: source, Path: path.Clean(target)}
	}
	absolute, _ := filepath.Abs(source) // It fails only without a working directory, and then so does the engine's command.
	return containers.Mount{Source: absolute, Path: path.Clean(target)}
}

// writableMounts returns the named volumes and bind mounts to which the flags let a container write. all has every
// container of the machine.
func (f runFlags) writableMounts(all []containers.Info) (list []containers.Mount) {
	for _, volume := range f["volume"] { // The forms are PATH, PATH:OPTIONS, SOURCE:PATH and SOURCE:PATH:OPTIONS.
		source, rest, _ := strings.Cut(volume, ":")
		target, options, _ := strings.Cut(rest, ":")
		if path.IsAbs(target) && !hasReadOnlyOption(options) {
			list = append(list, newMount(source, target, path.IsAbs(source) || strings.HasPrefix(source, ".")))
		}
	}
	for _, mount := range f["mount"] {
		fields := make(map[string]string)
		for field := range strings.SplitSeq(mount, ",") {
			key, value, hasValue := strings.Cut(strings.Trim(field, `"`), "=")
			if !hasValue {
				value = "true"
			}
			fields[strings.ToLower(key)] = value
		}
		source := cmp.Or(fields["source"], fields["src"])
		target := cmp.Or(fields["target"], fields["dst"], fields["destination"])
		isReadOnly, _ := strconv.ParseBool(cmp.Or(fields["readonly"], fields["ro"]))
		if source != "" && !isReadOnly && fields["type"] != "image" {
			list = append(list, newMount(source, target, fields["type"] == "bind"))
		}
	}
	for _, from := range f["volumes-from"] {
		list = append(list, inheritedMounts(from, all, hasReference)...)
	}
	return list
}

// writableMounts returns the named volumes and bind mounts to which a service of the Compose file can write. all has
// every container of the machine.
func (p composeProject) writableMounts(name string, all []containers.Info) (list []containers.Mount) {
	for _, m := range p.Services[name].Volumes {
		switch {
		case m.ReadOnly, m.Source == "":
		case m.Type == "bind":
			list = append(list, newMount(m.Source, m.Target, true))
		case m.Type == "volume":
			list = append(list, newMount(cmp.Or(p.Volumes[m.Source].Name, m.Source), m.Target, false))
		}
	}
	for _, from := range p.Services[name].VolumesFrom {
		if container, isContainer := strings.CutPrefix(from, "container:"); isContainer {
			list = append(list, inheritedMounts(container, all, hasReference)...)
			continue
		}
		list = append(list, inheritedMounts(from, all, func(c containers.Info, service string) bool {
			return p.owns(c) && c.Labels[containers.ComposeServiceLabel] == service
		})...)
		// That service may have no container yet. Compose has ruled out cycles.
		if service, options, _ := strings.Cut(from, ":"); !hasReadOnlyOption(options) {
			list = append(list, p.writableMounts(service, all)...)
		}
	}
	return list
}

// inheritedMounts returns the writable mounts that a container gets from an entry NAME or NAME:OPTIONS in volumes_from.
func inheritedMounts(from string, all []containers.Info, isNamed func(c containers.Info, name string) bool) (list []containers.Mount) {
	name, options, _ := strings.Cut(from, ":")
	for _, c := range all {
		if isNamed(c, name) && !hasReadOnlyOption(options) {
			list = append(list, c.Writable...)
		}
	}
	return list
}

func hasReference(c containers.Info, nameOrID string) bool {
	return c.Name == nameOrID || strings.HasPrefix(c.ID, nameOrID)
}

func hasReadOnlyOption(options string) bool {
	return slices.Contains(strings.Split(options, ","), "ro")
}
