package provision

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

// podmanBootUnit starts Podman's containers at boot, because Podman has no daemon to do so. In Podman 4.3 and 5.4, it
// starts only those with the restart policy always.
const podmanBootUnit = "podman-restart.service"

// podmanFacts is empty unless the container engine is Podman.
type podmanFacts struct {
	isEngine     bool
	startsAtBoot bool // Whether podmanBootUnit is enabled and active.
}

func readPodman(ctx context.Context, socket string) podmanFacts {
	if !isPodmanSocket(socket) {
		return podmanFacts{}
	}
	unit, _ := systemd.ReadUnit(ctx, podmanBootUnit) // If its state is unknown, the advice to enable it does no harm.
	return podmanFacts{isEngine: true, startsAtBoot: unit.IsEnabled && unit.IsRunning}
}

// isPodmanSocket follows links, because the package podman-docker makes Docker's socket a link to Podman's.
func isPodmanSocket(socket string) bool {
	if target, err := filepath.EvalSymlinks(strings.TrimPrefix(socket, "unix://")); err == nil {
		socket = target
	}
	return strings.Contains(socket, "podman")
}

func printPodmanAdvice(out io.Writer, podman podmanFacts) {
	if !podman.isEngine {
		return
	}
	if !podman.startsAtBoot {
		// Only an active unit stops the containers cleanly at the next shutdown, so the advice has --now.
		fmt.Fprintf(out, "Podman needs this unit, which starts all containers that have --restart always, now and at each boot:\n"+
			"    systemctl enable --now %s\n", podmanBootUnit)
	}
	fmt.Fprintln(out, "With --restart always, a stopped container returns at the next boot, unless you remove it with podman rm.")
}
