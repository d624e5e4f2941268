package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/rollcall-fleet/rollcall/e2e/harness/podman"
	"github.com/rollcall-fleet/rollcall/e2e/soak/app"
)

const (
	engineJob = "podman"
	// engineSocket is a path in an engine's own mount namespace.
	engineSocket = "/run/podman/podman.sock"
	// containerPort is the port on which the application listens inside a container.
	containerPort = "8080"
	// exitDrainTimedOut is the exit code of `rollcall stop` for a container that it stopped in mid-drain.
	exitDrainTimedOut = 5
)

// engineDir holds the files from which every container engine starts.
func (l *lab) engineDir() string { return filepath.Join(l.dir, "engine") }

// prepareEngines fills engineDir. The engines' image contains this binary, which is also the application.
func (l *lab) prepareEngines() error {
	program, podmanErr := exec.LookPath("podman")
	self, selfErr := os.ReadFile("/proc/self/exe")
	if err := errors.Join(podmanErr, selfErr); err != nil {
		return fmt.Errorf("prepare the container engines, which need the Debian package podman: %w", err)
	}
	if err := podman.WriteFiles(l.engineDir(), program); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(l.engineDir(), "shop"), self, 0o700)
}

// withEngineEnv returns a command line that runs a command with the engines' configuration.
func (l *lab) withEngineEnv(command ...string) []string {
	dir := l.engineDir()
	return append([]string{
		"env", "--chdir", dir, "--unset", "CONTAINER_HOST", "--unset", "CONTAINER_CONNECTION",
		"PATH=" + filepath.Join(dir, "bin") + ":" + os.Getenv("PATH"),
		"CONTAINERS_CONF=" + filepath.Join(dir, "containers.conf"),
		"CONTAINERS_STORAGE_CONF=" + filepath.Join(dir, "storage.conf"),
	}, command...)
}

// startEngine starts an empty Podman on a machine, and waits for its socket. The engine has its own namespaces and keeps
// its state in memory, so killing it also removes its containers and everything that they have stored.
func (l *lab) startEngine(ctx context.Context, m machine) error {
	// The machine's network namespace outlives a simulated reboot, and still forwards the earlier containers' ports.
	if _, err := l.output(ctx, m, "iptables", "--table", "nat", "--flush"); err != nil {
		return err
	}
	id := processID{m, engineJob}
	line := l.withEngineEnv("unshare", "--pid", "--mount", "--ipc", "--uts", "--fork", "--kill-child",
		"sh", "engine.sh", m.String())
	if err := l.start(id, line[0], line[1:]...); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	root := fmt.Sprintf("/proc/%d/root", l.running[id].PID())
	return l.running[id].Await(ctx, func(context.Context) error {
		// Until the engine has mounted its own /run, a socket there would belong to the real machine.
		own, ownErr := os.Stat(root + "/run")
		shared, sharedErr := os.Stat("/run")
		if ownErr != nil || sharedErr != nil || os.SameFile(own, shared) {
			return errors.Join(errors.New("the engine has not mounted its own /run"), ownErr, sharedErr)
		}
		_, err := os.Stat(root + engineSocket)
		return err
	})
}

// inEngine returns a command line that runs a command in the namespaces of a machine's engine, which must be running.
func (l *lab) inEngine(m machine, command ...string) []string {
	pid := strconv.Itoa(l.running[processID{m, engineJob}].PID())
	pidNamespace := "/proc/" + pid + "/ns/pid_for_children" // Only the child of unshare is in the new PID namespace.
	enter := []string{"nsenter", "--target", pid, "--mount", "--ipc", "--uts", "--pid=" + pidNamespace}
	return append(enter, l.withEngineEnv(command...)...)
}

// podman runs a Podman command on a machine.
func (l *lab) podman(ctx context.Context, m machine, args ...string) error {
	_, err := l.output(ctx, m, l.inEngine(m, append([]string{"podman"}, args...)...)...)
	return err
}

// hasContainers reports whether a machine needs a container engine.
func (m *model) hasContainers(on machine) bool {
	return slices.ContainsFunc(m.endpoints, func(e endpoint) bool { return e.machine == on && e.isContainer() })
}

func (e endpoint) isContainer() bool { return e.mechanism == app.Container }

func (e endpoint) containerName() string { return fmt.Sprint(e.service, "-", e.port) }

// runContainer starts a new container, which the machine's agent registers because of its labels.
func (f *fleet) runContainer(ctx context.Context, e endpoint, configJSON string) error {
	return f.podman(ctx, e.machine, "run", "--detach", "--pull", "never", "--name", e.containerName(),
		"--publish", fmt.Sprint(e.port, ":", containerPort),
		"--label", "rollcall.service="+e.service, "--label", "rollcall.health="+app.HealthPath,
		"my/shop", appCommand, configJSON)
}

// removeContainer drains and stops a container as the manual recommends, and then removes it. The drain may rightly time
// out during another fault.
func (f *fleet) removeContainer(ctx context.Context, e endpoint) error {
	_, err := f.output(ctx, e.machine,
		f.inEngine(e.machine, f.rollcall, "stop", "--containers", engineSocket, e.containerName())...)
	if exit, ok := errors.AsType[*exec.ExitError](err); err != nil && (!ok || exit.ExitCode() != exitDrainTimedOut) {
		return err
	}
	return f.podman(ctx, e.machine, "rm", e.containerName())
}

// killContainer kills a container's process. Healing starts the same container again.
func (f *fleet) killContainer(ctx context.Context, e endpoint) (healFunc, error) {
	start := func() error { return f.podman(ctx, e.machine, "start", e.containerName()) }
	return start, errors.Join(f.signalContainer(ctx, e, "KILL"), f.podman(ctx, e.machine, "wait", e.containerName()))
}

// pauseContainer uses signals, because `podman pause` needs cgroups. The agent can therefore notice the pause only
// through its health check.
func (f *fleet) pauseContainer(ctx context.Context, e endpoint) (healFunc, error) {
	return func() error { return f.signalContainer(ctx, e, "CONT") }, f.signalContainer(ctx, e, "STOP")
}

func (f *fleet) signalContainer(ctx context.Context, e endpoint, signal string) error {
	return f.podman(ctx, e.machine, "kill", "--signal", signal, e.containerName())
}
