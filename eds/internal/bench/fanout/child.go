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
const patience = 3 * time.Minute

// serverProcess is a handle to an xDS server that runs in a child process.
type child struct {
	cmd     *exec.Cmd
	in      io.WriteCloser
	orders  *json.Encoder
	replies *json.Decoder
	hello   answer
}

func (b *bench) start(kind string) (*child, error) {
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
	c := &child{cmd: cmd, in: in, orders: json.NewEncoder(in), replies: json.NewDecoder(out)}
	if err := c.replies.Decode(&c.hello); err != nil {
		c.stop()
		return nil, fmt.Errorf("the %s server does not start: %w", kind, err)
	}
	return c, nil
}

// send sends a command to the server process and returns its reply.
func (c *child) tell(o order) (answer, error) {
	if err := c.orders.Encode(o); err != nil {
		return answer{}, err
	}
	var a answer
	if err := c.replies.Decode(&a); err != nil {
		return answer{}, fmt.Errorf("the server does not answer: %w", err)
	}
	if a.Error != "" {
		return answer{}, errors.New(a.Error)
	}
	return a, nil
}

// stop asks the server to exit by closing its stdin, and kills it after ten seconds.
func (c *child) stop() {
	_ = c.in.Close()
	force := time.AfterFunc(10*time.Second, func() { _ = c.cmd.Process.Kill() })
	defer force.Stop()
	_ = c.cmd.Wait() // The exit status does not matter, because the results have been read.
}
