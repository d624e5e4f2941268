package handover

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/rollcall-fleet/rollcall/internal/sys/subprocess"
)

// child is a generation as its supervisor sees it.
type child struct {
	cmd  *exec.Cmd
	link link
	// quit tells the process to exit at once, and kills it if it has not done so after Limits.Obey. It does not block.
	quit func()

	note    atomic.Value  // The latest note, as a json.RawMessage.
	verdict chan message  // Receives the first message that says ready or failed.
	retired chan struct{} // Closed when the process has stopped listening.
	exited  chan struct{} // Closed when the process has exited.
	err     error         // How it exited. Read it only after exited is closed.
}

// startChild starts a generation. The caller must call run.
func startChild(o Options) (*child, error) {
	ours, theirs, err := socketPair()
	if err != nil {
		return nil, fmt.Errorf("create a socket pair: %w", err)
	}
	defer theirs.Close()
	ctx, quit := context.WithCancel(context.Background())
	c := &child{
		cmd:     exec.CommandContext(ctx, o.Path, o.Args...), // #nosec G204 -- This is the process's own command line.
		link:    newLink(ours),
		quit:    quit,
		verdict: make(chan message, 1),
		retired: make(chan struct{}),
		exited:  make(chan struct{}),
	}
	c.cmd.Env = append(os.Environ(), generationVariable+"=1")
	c.cmd.Stdin, c.cmd.Stdout, c.cmd.Stderr = theirs, os.Stdout, os.Stderr
	c.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C would otherwise reach the process twice.
	c.cmd.WaitDelay = o.Obey
	c.cmd.Cancel = func() error {
		c.link.send(message{Kind: kindQuit})
		return os.ErrProcessDone // With this result, a clean exit is not an error.
	}
	if err := subprocess.Start(c.cmd); err != nil {
		quit()
		_ = ours.Close()
		return nil, err
	}
	return c, nil
}

func socketPair() (ours net.Conn, theirs *os.File, err error) {
	syscall.ForkLock.RLock() // No child may inherit the descriptors before they are marked.
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fds[0])
		syscall.CloseOnExec(fds[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, nil, err
	}
	file := os.NewFile(uintptr(fds[0]), "generation")  // #nosec G115 -- descriptors are small
	theirs = os.NewFile(uintptr(fds[1]), "supervisor") // #nosec G115 -- descriptors are small
	defer file.Close()
	if ours, err = net.FileConn(file); err != nil {
		_ = theirs.Close()
		return nil, nil, err
	}
	return ours, theirs, nil
}

// run handles the process's messages until it has exited. greeting is the answer to its hello.
func (c *child) run(greeting message) {
	var receiving sync.WaitGroup
	receiving.Go(func() { c.receiveAll(greeting) })
	c.err = subprocess.Wait(c.cmd)
	c.quit()
	_ = c.link.Close()
	receiving.Wait()
	close(c.exited)
}

func (c *child) receiveAll(greeting message) {
	var verdict, retired sync.Once
	for {
		m, err := c.link.receive()
		if err != nil {
			return
		}
		switch m.Kind {
		case kindHello:
			c.link.send(greeting)
		case kindNote:
			c.note.Store(m.Note)
		case kindReady, kindFailed:
			verdict.Do(func() { c.verdict <- m })
		case kindRetired:
			retired.Do(func() { close(c.retired) })
		}
	}
}

// successorGreeting returns the greeting for the generation that is to replace c.
func (c *child) successorGreeting() message {
	note, _ := c.note.Load().(json.RawMessage) // It may have left none.
	return message{Kind: kindSuccessor, Note: note}
}

func (c *child) hasExited() bool {
	select {
	case <-c.exited:
		return true
	default:
		return false
	}
}

func (c *child) pid() int { return c.cmd.Process.Pid }
