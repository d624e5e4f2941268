package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"
)

// waitTimeout limits every wait in the benchmark.
const waitTimeout = 3 * time.Minute

// serverProcess is a handle to an xDS server that runs in a child process.
type serverProcess struct {
	cmd      *exec.Cmd
	stdin    io.WriteCloser
	commands *json.Encoder
	replies  *json.Decoder
	// The process's first reply, which contains the addresses that it listens on.
	hello reply
}

// startServer starts a server in a child process and waits until it listens. newServer lists the kinds of server.
func (b *bench) startServer(kind string) (*serverProcess, error) {
	cmd := exec.Command(b.self, "-serve", kind)
	if b.profile != "" {
		cmd.Args = append(cmd.Args, "-profile", b.profile)
	}
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the %s server: %w", kind, err)
	}
	c := &serverProcess{
		cmd:      cmd,
		stdin:    in,
		commands: json.NewEncoder(in),
		replies:  json.NewDecoder(out),
	}
	if err := c.replies.Decode(&c.hello); err != nil {
		c.stop()
		return nil, fmt.Errorf("the %s server does not start: %w", kind, err)
	}
	return c, nil
}

// send sends a command to the server process and returns its reply.
func (c *serverProcess) send(cmd command) (reply, error) {
	if err := c.commands.Encode(cmd); err != nil {
		return reply{}, err
	}
	var response reply
	if err := c.replies.Decode(&response); err != nil {
		return reply{}, fmt.Errorf("the server does not answer: %w", err)
	}
	if response.Error != "" {
		return reply{}, errors.New(response.Error)
	}
	return response, nil
}

// stop asks the server to exit by closing its stdin, and kills it after ten seconds.
func (c *serverProcess) stop() {
	_ = c.stdin.Close()
	killTimer := time.AfterFunc(10*time.Second, func() { _ = c.cmd.Process.Kill() })
	defer killTimer.Stop()
	_ = c.cmd.Wait() // The exit status does not matter, because the results have been read.
}
