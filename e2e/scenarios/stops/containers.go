package stops

import (
	"context"
	"fmt"
	"os/exec"
	"strconv"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// engine is the address of a container engine, as the docker command takes it in --host.
type engine string

// ContainerWay returns the Way of a labelled container with a published port, which `rollcall stop` stops. The engine must
// be on this machine. The containers' image is empty, so Options.App must be linked statically.
func ContainerWay(engineAddress string) Way {
	e := engine(engineAddress)
	return Way{Name: "container", prepare: e.startAgent, start: e.startContainer}
}

const emptyImage = "rollcall-stops-empty"

func (e engine) startAgent(ctx context.Context, f *fleet) error {
	if _, err := e.docker(ctx, "import", "-", emptyImage); err != nil { // Its input is empty.
		return err
	}
	_, err := f.StartMember("agent", []string{"agent", "--containers", string(e), "--join", f.seeds}, nil)
	return err
}

func (e engine) startContainer(ctx context.Context, f *fleet, port int) (application, error) {
	name := "rollcall-stops-" + strconv.Itoa(port)
	// The application responds with its process ID, which would be 1 in every container with a PID namespace.
	if _, err := e.docker(ctx, "run", "--detach", "--rm", "--name", name, "--pid", "host",
		"--label", "rollcall.service="+f.Service, "--publish", localfleet.LoopbackAddr(port)+":8080",
		"--volume", f.appPath+":/app:ro", emptyImage, "/app", "-listen", ":8080"); err != nil {
		return application{}, err
	}
	remove := func() { _, _ = e.docker(context.WithoutCancel(ctx), "rm", "--force", name) }
	pid, err := e.docker(ctx, "inspect", "--format", "{{.State.Pid}}", name)
	if err != nil {
		remove()
		return application{}, err
	}
	return application{pid, func(ctx context.Context) verdict {
		stop := exec.CommandContext(ctx, f.Binary, "stop", "--containers", string(e), "--yes", name)
		out, err := stop.CombinedOutput()
		if err != nil {
			remove()
			return verdict{unconfirmed: fmt.Errorf("rollcall stop: %w: %s", err, out)}
		}
		return verdict{warning: drainWarnings(string(out))}
	}}, nil
}

// drainWarnings returns the warnings of `rollcall stop`, except that about the machine's last container. The endpoint
// that stays in service is not a container.
func drainWarnings(output string) string {
	var warnings []string
	for line := range strings.Lines(output) {
		_, warning, found := strings.Cut(line, "warning: ")
		if found && !strings.Contains(warning, "has no container in service") {
			warnings = append(warnings, strings.TrimSpace(warning))
		}
	}
	return strings.Join(warnings, "; ")
}

func (e engine) docker(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "docker", append([]string{"--host", string(e)}, args...)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("docker %s: %w: %s", args[0], err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
