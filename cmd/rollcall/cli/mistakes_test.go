package cli

import (
	"bytes"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// A configuration that worked with an earlier version still starts, with a warning about what to change.
func TestAMistakenValueIsWarnedOfAtAStartAndRefusedByCheck(t *testing.T) {
	var log bytes.Buffer
	was, u := Stderr, newNonBlockingWriter(&log)
	Stderr = u
	defer func() {
		Stderr = was
		close(u.lines)
	}()
	t.Setenv("ROLLCALL_SERVICE", `"shop"`)
	run := func(args ...string) (service string, err error) {
		c := &cobra.Command{Use: "serve", RunE: func(*cobra.Command, []string) error { return nil }}
		c.Flags().StringVar(&service, "service", "", "")
		CheckVar(c.Flags(), new(bool))
		root := Root(c)
		root.SetArgs(append([]string{"serve"}, args...))
		return service, root.Execute()
	}
	if _, err := run("--check"); err == nil || ExitCode(err) != ExitUsage || log.Len() > 0 ||
		err.Error() != "ROLLCALL_SERVICE: quotes around the value were removed: leave them out, because docker run --env-file and Kubernetes args pass them on literally" {
		t.Errorf("--check: %v, and logs %s", err, &log)
	}
	if _, err := run(); err != nil || strings.Count(log.String(), "\n") != 1 ||
		!strings.Contains(log.String(), `level=WARN msg="quotes around the value were removed" setting=ROLLCALL_SERVICE value=shop do="leave them out`) {
		t.Errorf("a start: %v, and logs %s", err, &log)
	}
}
