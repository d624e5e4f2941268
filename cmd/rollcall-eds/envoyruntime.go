package main

import (
	"bytes"
	"context"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/subprocess"
)

// countPendingRequests is a part of a bootstrap. It makes least request count the requests that are waiting for a
// connection. Otherwise an idle endpoint looks idle until its first connection is open, and gets a whole burst.
const countPendingRequests = `layered_runtime:
  layers:
  - name: rollcall
    static_layer:
      envoy.reloadable_features.least_request_lb_count_pending_requests: true
`

// versionTimeout limits how long Envoy may take to print its version.
const versionTimeout = 10 * time.Second

// withRuntimeFlags returns a generated bootstrap with the runtime flags that the Envoy at path supports. They cannot be
// part of every bootstrap, because Envoy logs a stack trace for a flag that it does not have.
func withRuntimeFlags(ctx context.Context, bootstrap []byte, path string) []byte {
	ctx, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, path, "--version")
	cmd.Stdout = &out
	cmd.WaitDelay = time.Second
	// Envoy works without the flags, and starting it will report whatever is wrong with the binary.
	if err := subprocess.Run(cmd); err != nil || !canCountPendingRequests(out.String()) {
		return bootstrap
	}
	return slices.Concat(bootstrap, []byte(countPendingRequests))
}

// canCountPendingRequests reports whether the output of envoy --version is that of Envoy 1.39 or later. The output ends
// like this: "version: 9e55809/1.40.0/Clean/RELEASE/BoringSSL".
func canCountPendingRequests(versionOutput string) bool {
	const firstMinorVersion = 39
	match := regexp.MustCompile(`version: \w+/1\.(\d+)\.`).FindStringSubmatch(versionOutput)
	if match == nil {
		return false
	}
	minor, err := strconv.Atoi(match[1])
	return err == nil && minor >= firstMinorVersion
}
