package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
)

// twoEnvoys is a fleet with a second Envoy, which can be suspended.
type twoEnvoys struct {
	*harness
	second int // its process id
}

// childOf returns the process that another one has started.
func childOf(t *testing.T, parent int) int {
	t.Helper()
	for _, path := range mustFunc(filepath.Glob("/proc/[0-9]*/stat"))(t) {
		stat, _ := os.ReadFile(path) // it may have ended
		_, after, _ := strings.Cut(string(stat), ") ")
		if fields := strings.Fields(after); len(fields) > 1 && fields[1] == strconv.Itoa(parent) {
			return mustFunc(strconv.Atoi(strings.Split(path, "/")[2]))(t)
		}
	}
	t.Fatalf("process %d has no child", parent)
	panic("not reached")
}

// signal suspends and resumes the second Envoy.
func (e twoEnvoys) signal(sig syscall.Signal) {
	e.t.Helper()
	must(e.t, 0, syscall.Kill(e.second, sig))
}

// acked waits until the API shows how many clients have acknowledged the latest state of the host
// on a port.
func (e twoEnvoys) acked(port int, want client.Acked) {
	e.t.Helper()
	e.eventually("acknowledged", func(ctx context.Context) error {
		var host client.HostOverride
		if err := e.API.Get(ctx, "/edsservice/"+e.Service+"/hosts/"+local(port), &host); err != nil {
			return err
		}
		if host.Endpoint == nil || host.Endpoint.Acked != want {
			return fmt.Errorf("the host is %+v, want it acknowledged %+v", host.Endpoint, want)
		}
		return nil
	})
}
