package handover

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// This file has both ends of the socket on which a supervisor is asked to reload.

const (
	// socketTimeout is how long Reload waits for the socket, because systemd may reload a unit that has only just started.
	socketTimeout = 5 * time.Second
	retryInterval = 50 * time.Millisecond
	// answerTimeout is longer than any reload, and shorter than the 90 s after which systemd gives up without a reason.
	answerTimeout = 80 * time.Second
)

// ErrNoSupervisor means that no process listens on the socket.
var ErrNoSupervisor = errors.New("nothing listens for reloads")

// Reload asks the supervisor at socket for a new generation. It returns nil once that generation gets all new connections.
// The supervisor finishes the reload even if ctx is done before then.
func Reload(ctx context.Context, socket string) error {
	conn, err := dialSupervisor(ctx, socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	supervisor := newLink(conn)
	supervisor.send(message{Kind: kindReload})
	answer, err := supervisor.receiveWithin(answerTimeout)
	switch {
	case err != nil && ctx.Err() != nil:
		return errors.New("interrupted, but the reload goes on: check the log for its result")
	case err != nil:
		return fmt.Errorf("the result of the reload is unknown, so check the log: %w", err)
	case answer.Kind != kindReady:
		return fmt.Errorf("the reload failed: %s", answer.Reason)
	}
	return nil
}

func dialSupervisor(ctx context.Context, socket string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, socketTimeout)
	defer cancel()
	for {
		conn, err := net.Dial("unix", socket)
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ECONNREFUSED) {
			return conn, err
		}
		if backoff.Sleep(ctx, retryInterval) != nil {
			return nil, fmt.Errorf("%w at %s", ErrNoSupervisor, socket)
		}
	}
}

// listenForReloads opens a socket that only this user can reach. It replaces one that a killed supervisor has left behind.
func listenForReloads(socket string) (net.Listener, error) {
	if isAbandoned(socket) {
		if err := os.Remove(socket); err != nil {
			return nil, err
		}
	}
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(socket, 0o600); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	return listener, nil
}

func isAbandoned(socket string) bool {
	if info, err := os.Lstat(socket); err != nil || info.Mode().Type() != fs.ModeSocket {
		return false
	}
	conn, err := net.Dial("unix", socket)
	if err == nil {
		_ = conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// acceptReloads passes on one request at a time until ctx is done, and then closes listener.
func acceptReloads(ctx context.Context, listener net.Listener, requests chan<- link) {
	defer listener.Close()
	defer context.AfterFunc(ctx, func() { _ = listener.Close() })()
	for ctx.Err() == nil {
		conn, err := listener.Accept()
		if err != nil {
			_ = backoff.Sleep(ctx, retryInterval) // The loop's condition handles the error.
			continue
		}
		requester := newLink(conn)
		if m, err := requester.receiveWithin(messageTimeout); err != nil || m.Kind != kindReload {
			_ = conn.Close()
			continue
		}
		select {
		case requests <- requester:
		case <-ctx.Done():
			_ = conn.Close()
		}
	}
}

// answerReload tells the requester the result, and closes the connection.
func answerReload(requester link, result error) {
	defer requester.Close()
	if result != nil {
		requester.send(message{Kind: kindFailed, Reason: result.Error()})
		return
	}
	requester.send(message{Kind: kindReady})
}
