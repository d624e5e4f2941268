package envoy

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/testutil/leakcheck"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// helperProcessEnv is the environment variable that makes the test binary act as a helper process.
const helperProcessEnv = "ROLLCALL_TEST_PROGRAM"

func TestMain(m *testing.M) {
	switch os.Getenv(helperProcessEnv) {
	case "":
		leakcheck.Main(m)
	case "deaf": // This process ignores SIGTERM.
		signal.Ignore(syscall.SIGTERM)
		fmt.Println("ignoring SIGTERM")
		time.Sleep(time.Minute) // The process hangs until the test kills it.
	case "runner": // This process runs the Envoy binary and the bootstrap file in its arguments.
		opts := RunOptions{Path: os.Args[1], BootstrapFile: os.Args[2], Stderr: os.Stderr, LogLevel: "info"}
		if err := Run(context.Background(), opts); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
}

// realEnvoy returns the path of the Envoy binary that Find selects.
func realEnvoy(t *testing.T) string {
	t.Helper()
	path, err := Find("")
	if err != nil {
		prereq.Missing(t, "%v", err)
	}
	return path
}
