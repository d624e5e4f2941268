package replace

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/cmd/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/cmd/internal/agent/stop"
)

// composeStarter starts each container by scaling up its service in the Compose project of the current directory.
type composeStarter struct {
	Options
	program []string // "docker compose" or "docker-compose".
	project composeProject
}

// composeProject holds the relevant parts of the output of docker compose config.
type composeProject struct {
	Name     string                    `json:"name"`
	Services map[string]composeService `json:"services"`
}

type composeService struct {
	Labels        map[string]string `json:"labels"`
	ContainerName string            `json:"container_name"`
	NetworkMode   string            `json:"network_mode"`
	Ports         []struct {
		Target    int `json:"target"`
		Published any `json:"published"` // A string, or a number in early releases. Nil if the engine picks the port.
	} `json:"ports"`
}

func newComposeStarter(ctx context.Context, o Options) (*composeStarter, error) {
	s := &composeStarter{Options: o, program: []string{"docker", "compose"}}
	if exec.CommandContext(ctx, "docker", "compose", "version").Run() != nil {
		if _, err := exec.LookPath("docker-compose"); err != nil {
			return nil, errors.New("neither docker compose nor docker-compose works: install Docker Compose")
		}
		s.program = []string{"docker-compose"}
	}
	output, err := o.runCommand(ctx, s.command("config", "--format", "json"))
	if err == nil {
		err = json.Unmarshal(output, &s.project)
	}
	if err != nil {
		return nil, fmt.Errorf("read the Compose file of the current directory: %w", err)
	}
	return s, nil
}

func (s *composeStarter) command(args ...string) []string { return slices.Concat(s.program, args) }

func (s *composeStarter) manages(c containers.Info) bool {
	_, isDefined := s.project.Services[c.Labels[containers.ComposeServiceLabel]]
	return isDefined && c.Labels[containers.ComposeProjectLabel] == s.project.Name
}

func (s *composeStarter) checkOverlap(old containers.Info) error {
	service := s.project.Services[old.Labels[containers.ComposeServiceLabel]]
	if service.ContainerName != "" {
		return fmt.Errorf("only one container can have the name %s: remove container_name", service.ContainerName)
	}
	if service.NetworkMode == "host" {
		return errors.New("with network_mode: host, both would listen on the same port: publish the port instead")
	}
	for _, port := range service.Ports {
		if port.Published != nil && isFixedPort(fmt.Sprint(port.Published), "") {
			return fmt.Errorf("the ports entry %v:%d publishes a fixed port, which only one container can have: "+
				"write \"%[2]d\", so that the engine picks a free port", port.Published, port.Target)
		}
	}
	return nil
}

// serviceName returns the service in the Compose file whose labels register the rollcall service. If there is none, the
// labels may come from the image, so the service with the same name is used.
func (s *composeStarter) serviceName() (string, error) {
	names := slices.Sorted(maps.Keys(s.project.Services))
	for _, name := range names {
		labels := map[string]string{containers.ComposeServiceLabel: name}
		maps.Copy(labels, s.project.Services[name].Labels)
		if slices.Contains(containers.ServicesOf(labels), s.Service) {
			return name, nil
		}
	}
	if slices.Contains(names, s.Service) {
		return s.Service, nil
	}
	return "", fmt.Errorf("none of the services in the Compose file (%s) has the label rollcall.service=%s",
		strings.Join(names, ", "), s.Service)
}

func (s *composeStarter) start(ctx context.Context, old containers.Info) (ids []string, err error) {
	name := old.Labels[containers.ComposeServiceLabel]
	if name == "" {
		if name, err = s.serviceName(); err != nil {
			return nil, err
		}
	}
	isReplica := func(c containers.Summary) bool {
		return c.Labels[containers.ComposeProjectLabel] == s.project.Name &&
			c.Labels[containers.ComposeServiceLabel] == name && !c.OneOff
	}
	all, err := containers.All(ctx, s.Stop.Engine)
	if err != nil {
		return nil, err
	}
	// Compose counts stopped containers as replicas too, and would start them. So Compose only creates the new
	// container, and the engine's API starts it.
	replicas := len(slices.DeleteFunc(all, func(c containers.Summary) bool { return !isReplica(c) }))
	ids, err = s.runAndFindCreated(ctx, s.command("up", "--no-start", "--no-deps", "--no-recreate",
		"--scale", fmt.Sprintf("%s=%d", name, replicas+1), name), isReplica)
	if err != nil || len(ids) != 1 || ctx.Err() != nil {
		return ids, err
	}
	return ids, stop.Start(context.WithoutCancel(ctx), s.Stop.Engine, ids[0])
}
