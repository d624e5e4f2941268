package callers

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// Options configures a caller.
type Options struct {
	Command  []string // Command line, usually from Programs.Callers.
	Target   string   // Passed as the last argument unless empty: xds:///SERVICE.
	Rollcall string   // Path of the rollcall binary.
	Flags    []string // Flags for `rollcall grpc env`.
	Dir      string   // Directory for the xDS bootstrap file.
	Log      io.Writer
}

// Caller is a running gRPC application with one channel. It reads a count from stdin, makes that many calls, and prints
// the results.
type Caller struct {
	program *exec.Cmd
	in      io.WriteCloser
	out     *bufio.Reader
}

// Start starts a caller with the environment that `rollcall grpc env` prints. It runs until ctx is done or Stop is
// called.
func Start(ctx context.Context, o Options) (*Caller, error) {
	c := &Caller{program: Shell(ctx, o)}
	c.program.Stderr = o.Log
	in, err := c.program.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := c.program.StdoutPipe()
	if err != nil {
		return nil, err
	}
	c.in, c.out = in, bufio.NewReader(out)
	return c, c.program.Start()
}

// Shell returns a command that evaluates the output of `rollcall grpc env` in a shell and then runs o.Command.
func Shell(ctx context.Context, o Options) *exec.Cmd {
	env := strings.Join(append([]string{o.Rollcall, "grpc env"}, o.Flags...), " ")
	args := slices.Concat([]string{"-ec", `eval "$(` + env + `)"; exec "$@"`, "sh"}, o.Command)
	if o.Target != "" {
		args = append(args, o.Target)
	}
	program := exec.CommandContext(ctx, "sh", args...)
	program.Env = append(os.Environ(), "XDG_CACHE_HOME="+o.Dir)
	return program
}

// Stop closes the caller's stdin and waits for it to exit.
func (c *Caller) Stop() {
	_ = c.in.Close()
	_ = c.program.Wait()
}

// StartCalls tells the caller to make n sequential calls. Use ReadResults to get their outcome.
func (c *Caller) StartCalls(n int) error {
	_, err := fmt.Fprintln(c.in, n)
	return err
}

// ReadResults waits for the calls to finish and returns their counts in one map. A successful call is counted under its
// backend's address, and a failed call under its status code.
func (c *Caller) ReadResults() (counts map[string]int, err error) {
	line, err := c.out.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, &counts)
	}
	return counts, err
}

// Calls makes n sequential calls and returns their results, as ReadResults does.
func (c *Caller) Calls(n int) (map[string]int, error) {
	if err := c.StartCalls(n); err != nil {
		return nil, err
	}
	return c.ReadResults()
}
