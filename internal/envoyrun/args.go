package envoyrun

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/subprocess"
)

// reloadArgs returns the arguments without which an Envoy cannot hand its ports to a successor.
func reloadArgs() []string {
	// Once its listeners are closed, Envoy 1.40 closes WebSockets at random in the last third of its drain time. That third
	// must not begin while an old generation may keep its connections.
	drainTime := reloadLimits.Linger * 3 / 2
	return []string{"--drain-time-s", fmt.Sprint(int(drainTime.Seconds()))}
}

// repeatsArgs reports whether path is a wrapper script that passes one of args itself. Envoy refuses to start with a repeated
// argument.
func repeatsArgs(ctx context.Context, path string, args []string) bool {
	ctx, cancel := context.WithTimeout(ctx, slowQueryTime)
	defer cancel()
	var out strings.Builder
	cmd := exec.CommandContext(ctx, path, slices.Concat(args, []string{"--mode", "validate"})...)
	cmd.Stdout, cmd.Stderr = &out, &out
	cmd.WaitDelay = time.Second
	// Starting Envoy will report whatever else is wrong with the binary.
	return subprocess.Run(cmd) != nil && strings.Contains(out.String(), "Argument already set")
}
