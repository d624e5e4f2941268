package e2e

import (
	"context"
	"fmt"
	"strings"
)

const routingPage = "docs/routing.md"

func (h *harness) awaitHealthyCount(cluster string, want int) {
	h.t.Helper()
	h.eventually(fmt.Sprintf("Envoy has %d endpoints of %s", want, cluster), func(ctx context.Context) error {
		addrs, err := h.Admin.HealthyAddrs(ctx, cluster)
		if err == nil && len(addrs) != want {
			err = fmt.Errorf("it has %v", addrs)
		}
		return err
	})
}

// awaitWords runs a command against the EDS server until its output contains want, and returns that output.
func (h *harness) awaitWords(want string, args ...string) (out string) {
	h.t.Helper()
	h.eventually(fmt.Sprintf("rollcall %q prints %q", args, want), func(context.Context) error {
		_, out = rollcall(h.t, append(args, "--server", "http://"+h.Addresses.HTTP)...)
		if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
			return fmt.Errorf("it prints:\n%s", out)
		}
		return nil
	})
	return out
}
