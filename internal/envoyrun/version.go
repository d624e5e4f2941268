package envoyrun

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/subprocess"
)

// newestTestedVersion is the minor version of envoy.Version.
const newestTestedVersion = 40

// slowQueryTime is how long a run of Envoy that only answers a question may take, before it counts as slow.
const slowQueryTime = 10 * time.Second

// readVersion sets r.minorVersion, unless ctx is done first. Starting Envoy reports whatever is wrong with the binary.
//
// A dynamic bootstrap depends on the version, so there is no time limit: after one slow start, Envoy would otherwise never
// hold a request. With any other bootstrap, only a warning depends on the version, which must not keep Envoy from starting.
func (r *runner) readVersion(ctx context.Context) {
	path, err := r.FindEnvoy()
	if err != nil {
		return
	}
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	onSlow := giveUp
	if r.Bootstrap.Dynamic {
		onSlow = func() { fmt.Fprintf(r.Stderr, "rollcall: still waiting for %s --version\n", path) }
	}
	slow := time.AfterFunc(slowQueryTime, onSlow)
	defer slow.Stop()

	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, path, "--version")
	cmd.Stdout = &out
	cmd.WaitDelay = time.Second
	_ = subprocess.Run(cmd) // A wrapper script may fail after Envoy has printed the version.
	r.minorVersion = parseMinorVersion(out.String())
}

// versionWarning returns what the user must know about the version of the Envoy at path, or "".
func versionWarning(path string, minorVersion int, isDynamic bool) string {
	switch {
	case minorVersion == 0 && isDynamic:
		return fmt.Sprintf("Envoy's version is unknown, so the setting hold has no effect, and services with a login get 503: "+
			"check the output of %s --version", path)
	case minorVersion > newestTestedVersion:
		return fmt.Sprintf("Envoy 1.%d is newer than the tested versions, and may balance requests differently: "+
			"upgrade rollcall, or use Envoy 1.%d", minorVersion, newestTestedVersion)
	default:
		return ""
	}
}

// parseMinorVersion reads the output of envoy --version, which ends like this:
// "version: 9e55809/1.40.0/Clean/RELEASE/BoringSSL". It returns zero for any other text.
func parseMinorVersion(output string) int {
	match := regexp.MustCompile(`version: \w+/1\.(\d{1,4})\.`).FindStringSubmatch(output)
	if match == nil {
		return 0
	}
	minor, _ := strconv.Atoi(match[1]) // The pattern matches only a small number.
	return minor
}
