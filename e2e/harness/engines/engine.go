// Package engines runs private Docker and Podman engines on the machines of package lan. It never uses an engine of the
// real machine.
package engines

import (
	"fmt"
	"strings"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Engine is a machine with a container engine, whose command is called docker even if it is Podman.
type Engine struct {
	*lan.Machines
	Host   string
	inside string // The prefix that runs a command in the engine's namespaces.
}

// enter returns the engine that the process unshare has started. The prefix env sets the environment of its commands.
func enter(m *lan.Machines, host string, unshare *localfleet.Process, env string) *Engine {
	m.T.Helper()
	inside := fmt.Sprintf("nsenter --target %d --pid --mount --ipc --uts %s", harness.ChildOf(m.T, unshare.PID()), env)
	return &Engine{Machines: m, Host: host, inside: inside}
}

// Start starts a command line on the engine's machine.
func (e *Engine) Start(line string) *localfleet.Process {
	e.T.Helper()
	return e.StartOn(e.Host, e.inside+line)
}

// Sh runs lines of shell on the host, and returns what they print.
func (e *Engine) Sh(lines string) string {
	e.T.Helper()
	p := e.Start("sh -ec '" + lines + "'")
	if err := p.Wait(harness.Context(e.T)); err != nil {
		e.T.Fatalf("%s: %v\n%s", lines, err, p.Log())
	}
	return strings.TrimSpace(p.Log())
}

// ShExit runs lines of shell on the host, checks their exit code, and returns what they print.
func (e *Engine) ShExit(code int, lines string) string {
	e.T.Helper()
	return harness.AwaitExit(e.T, e.Start("sh -ec '"+lines+"'"), code)
}

// AwaitReady waits until the container engine responds.
func (e *Engine) AwaitReady() {
	e.T.Helper()
	e.Sh("until docker ps >/dev/null 2>&1; do sleep 0.1; done")
}

// Container is a running container.
type Container struct {
	*Engine
	ID      string
	Address string // The published address, at which other machines reach the container.
}

// Run runs a command that starts a Podman container and publishes its port 8080.
func (e *Engine) Run(line string) Container {
	e.T.Helper()
	said := strings.Fields(e.Sh(line + "; docker port --latest 8080"))
	_, port, _ := strings.Cut(said[len(said)-1], ":") // The last word is an address such as 0.0.0.0:34921.
	return Container{e, said[0], e.Addr(e.Host) + ":" + port}
}

// The commands that start a machine's agent, and a container of the service shop.
const (
	AgentCommand = "rollcall agent --join 10.0.0.5 --gossip-key-file gossip.key"
	RunCommand   = "docker run -d -p 8080 --label rollcall.service=shop my/shop"
)
