package agent

import (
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

	"github.com/rollcall-fleet/rollcall/cmd/internal/agent/containers"
)

// controlSocket begins the names of the sockets at which agents take the requests of rollcall stop: abstract Unix sockets, which
// each network namespace has for itself. They are open to all users of the machine, as ports on loopback are.
const controlSocket = "@rollcall-agent-"

// ControlSocket is that of the agent that follows a container engine. Two of one engine would undo what the other does.
func ControlSocket(engine string) string {
	return fmt.Sprintf("%s%x", controlSocket, sha256.Sum256([]byte(containers.SocketOf(engine))))[:len(controlSocket)+16]
}

// ControlSockets are those of all agents that run on this machine. The engine of an agent in a container may have another path there.
func ControlSockets() ([]string, error) {
	b, err := os.ReadFile("/proc/net/unix")
	if err != nil {
		return nil, err
	}
	var sockets []string
	for line := range strings.Lines(string(b)) { // which end with a name, if the socket has one
		if fields := strings.Fields(line); len(fields) > 0 && strings.HasPrefix(fields[len(fields)-1], controlSocket) {
			sockets = append(sockets, fields[len(fields)-1])
		}
	}
	slices.Sort(sockets)
	return slices.Compact(sockets), nil // connections have the name, too
}

// listenControl opens socket; it returns nil if there cannot be one, without which the agent does all else.
func listenControl(socket, engine string, logger *slog.Logger) (net.Listener, error) {
	if socket == "" || runtime.GOOS != "linux" { // others have no abstract sockets, and would make a file
		return nil, nil
	}
	listener, err := net.Listen("unix", socket)
	switch {
	case errors.Is(err, syscall.EADDRINUSE) && engine == "":
		return nil, errors.New("another agent without a container engine runs on this machine: one is enough")
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("another agent of this machine follows the container engine at %s: stop that one first, or set --containers to the socket of another engine", containers.SocketOf(engine))
	case err != nil:
		logger.Warn("rollcall stop does not reach this agent", "socket", socket, "err", err)
		return nil, nil
	}
	return listener, nil
}
