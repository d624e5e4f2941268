package agent

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
)

// controlSocketPrefix starts the name of each control socket, on which an agent accepts requests from `rollcall stop`.
// These are abstract Unix sockets, so they are scoped to a network namespace and, like loopback ports, open to all
// local users.
const controlSocketPrefix = "@rollcall-agent-"

// ControlSocket returns the control socket of the agent for a container engine. Deriving the name from the engine
// prevents a second agent for the same engine, which would undo the first one's work.
func ControlSocket(engine string) string {
	// The name is the prefix and the first 16 hex digits of a hash of the engine's socket path.
	return fmt.Sprintf("%s%x",
		controlSocketPrefix, sha256.Sum256([]byte(containers.ResolveSocket(engine))))[:len(controlSocketPrefix)+16]
}

// ControlSockets returns the control sockets of all agents on this machine. Callers cannot just use ControlSocket,
// because an agent in a container may see the engine under a different path.
func ControlSockets() ([]string, error) {
	b, err := os.ReadFile("/proc/net/unix")
	if err != nil {
		return nil, err
	}
	var sockets []string
	for line := range strings.Lines(string(b)) { // The last field is the socket's name, if it has one.
		if fields := strings.Fields(line); len(fields) > 0 &&
			strings.HasPrefix(fields[len(fields)-1], controlSocketPrefix) {
			sockets = append(sockets, fields[len(fields)-1])
		}
	}
	slices.Sort(sockets)
	return slices.Compact(sockets), nil // Accepted connections repeat the listener's name.
}

// listenControl opens the control socket. It returns an error only if another agent has it. If the socket is
// unavailable for any other reason, it returns nil and the agent runs without it.
func listenControl(ctx context.Context, socket, engine string, logger *slog.Logger) (net.Listener, error) {
	if socket == "" || runtime.GOOS != "linux" { // Other systems have no abstract sockets and would create a file.
		return nil, nil
	}
	listener, err := hostos.From(ctx).Listen("unix", socket)
	switch {
	case errors.Is(err, syscall.EADDRINUSE) && engine == "":
		return nil, errors.New("another agent without a container engine runs on this machine: one is enough")
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("another agent on this machine already watches the container engine at %s: stop it "+
			"first, or set --containers to another engine's socket", containers.ResolveSocket(engine))
	case err != nil:
		logger.Warn("cannot open the control socket; rollcall stop will not reach this agent",
			"socket", socket, "err", err)
		return nil, nil
	}
	return listener, nil
}
