package callers

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Backend is a gRPC server that runs under `rollcall run`.
type Backend struct {
	*localfleet.Process // The `rollcall run` process. The server dies with it.
	Port                int
	Addr                string
}

// StartBackend starts a gRPC server on a loopback port and registers it in the fleet f, whose name is f.Pool. The flags
// are passed to `rollcall run`.
func (p *Programs) StartBackend(f *testfleet.Fleet, service string, port int, flags ...string) (Backend, error) {
	addr := localfleet.LoopbackAddr(port)
	name := fmt.Sprintf("backend-%d", port)
	process, err := localfleet.Start(localfleet.Command{
		Name:    name,
		Path:    f.Binary,
		Dir:     f.Dir,
		LogFile: filepath.Join(f.Dir, name+".log"),
		Args: slices.Concat([]string{
			"run", "--service", service, "--port", fmt.Sprint(port), "--health",
			"grpc", "--join", f.Addresses.Gossip, "--fleet", f.Pool,
		},
			flags, []string{"--", p.Backend, addr}),
	})
	return Backend{process, port, addr}, err
}
