// Package stop implements rollcall stop, which stops local containers without losing requests. It asks the machine's
// agent to drain a container's endpoints, and then asks the container engine to stop it, with the permissions of the
// calling user. It is separate from the agent because the agent only reads from the engine.
//
// Agents listen on abstract Unix sockets whose names start with @rollcall-agent. A machine can have one agent per
// engine, so each is tried until one knows the container. If a stop is interrupted, the container is back in service at
// most a minute after its stop timeout.
package stop

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/cmd/internal/agent"
	"github.com/rollcall-fleet/rollcall/cmd/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// Options configure how a container is stopped.
type Options struct {
	Engine string        // Socket of the container engine.
	Agents []string      // Control sockets of all agents on this machine.
	Drain  time.Duration // Maximum time to wait for clients.
	// Seconds that the container has to exit before it is killed. Negative means no limit, and nil uses the container's
	// setting.
	Ends *int
	Tell func(say string) // Receives messages about the clients that the drain is waiting for.
}

// Result describes how a container was stopped.
type Stopped struct {
	Ran    bool
	Served bool          // Whether the container had registered endpoints.
	Drain  time.Duration // Time until no client had a request in flight.
	Took   time.Duration // Time for the drain and the stop together.
	Behind []string      // Clients that may still have had requests when the drain timed out.
}

// ErrNoSuchContainer is returned for a container that does not exist.
var ErrUnknown = errors.New("the container engine has no container of this name or id")

// ErrLeftRunning is wrapped by errors that explain why a container cannot be stopped right now.
var ErrNotNow = errors.New("it runs on")

const (
	settle = 5 * time.Second  // Limits cancelling the drain after a failed stop.
	answer = 15 * time.Second // Time that the agent gets in addition to the drain timeout.
)

// Container drains and stops the container with the given name or ID prefix. If stopping fails, its endpoints go back
// into service.
func Container(ctx context.Context, o Options, name string) (s Stopped, err error) {
	began := time.Now()
	c, known, err := containers.Find(ctx, o.Engine, name)
	switch {
	case err != nil:
		return s, err
	case !known:
		return s, ErrUnknown
	case !c.Runs:
		return s, nil
	}
	s.Ran = true
	ends := c.Grace
	if o.Ends != nil {
		ends = time.Duration(*o.Ends) * time.Second
	}
	if ends < 0 {
		ends = agent.MaxDrainDuration
	}
	by, behind, err := o.drain(ctx, c.ID, ends)
	if s.Served, s.Behind = by != "", behind; err != nil {
		return s, err
	}
	s.Drain = time.Since(began)
	if err = o.stop(ctx, c.ID); err != nil && s.Served && ctx.Err() == nil {
		err = errors.Join(err, undrain(ctx, by, c.ID))
	}
	s.Took = time.Since(began)
	return s, err
}

// drain asks the agents to drain a container's endpoints. It returns the socket of the agent that did, or "" if the
// container has no endpoints.
func (o Options) drain(ctx context.Context, id string, ends time.Duration) (by string, behind []string, err error) {
	o.Drain, ends = min(o.Drain, agent.MaxDrainDuration), min(ends, agent.MaxDrainDuration)
	asking, cancel := context.WithTimeout(ctx, o.Drain+answer)
	defer cancel()
	query := url.Values{agent.ParamWait: {o.Drain.String()}, agent.ParamStopTimeout: {ends.String()}}
	by, resp, err := o.ask(asking, "/drain/"+id, query)
	if err != nil {
		return "", nil, fmt.Errorf("no agent of rollcall answers on this machine, so it was not drained, and runs on: start rollcall agent, or stop it with the container engine's own command: %w", err)
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
	case http.StatusNotFound:
		return "", nil, nil
	case http.StatusConflict:
		return "", nil, fmt.Errorf("%w: %s", ErrNotNow, message(resp))
	default:
		return "", nil, fmt.Errorf("the agent does not drain it: %s", message(resp))
	}
	var last agent.Progress
	err = agentproto.Read(resp.Body, func(p agent.Progress) error {
		if last = p; !p.Done && !p.Undone {
			o.Tell("waiting: " + strings.Join(p.Behind, "; "))
		}
		return nil
	})
	switch {
	case ctx.Err() != nil:
		return by, nil, fmt.Errorf("it runs on, and is served again: %w", ctx.Err())
	case last.Undone:
		return by, nil, fmt.Errorf("%w: another command has ended its drain", ErrNotNow)
	case !last.Done:
		return by, nil, fmt.Errorf("it runs on: the agent has not come to the end of its drain: %w", cmp.Or(err, io.ErrUnexpectedEOF))
	}
	return by, last.Behind, nil
}

// askAgents sends the request to each agent until one accepts it, and returns that agent's socket and response. If none
// accepts, it prefers an error response to a 404.
func (o Options) ask(ctx context.Context, path string, query url.Values) (by string, resp *http.Response, err error) {
	err = errors.New("no socket of an agent was found")
	for _, socket := range o.Agents {
		next, failed := send(ctx, socket, http.MethodPost, path, query)
		switch {
		case failed != nil && resp == nil:
			err = failed
		case failed != nil:
		case resp != nil && next.StatusCode == http.StatusNotFound:
			_ = next.Body.Close()
		default:
			if resp != nil {
				_ = resp.Body.Close()
			}
			by, resp, err = socket, next, nil
		}
		if resp != nil && resp.StatusCode == http.StatusOK {
			break
		}
	}
	return by, resp, err
}

// undrain asks an agent to put a container's endpoints back into service.
func undrain(ctx context.Context, socket, id string) error {
	ctx, cancel := context.WithTimeout(ctx, settle)
	defer cancel()
	resp, err := send(ctx, socket, http.MethodDelete, "/drain/"+id, nil)
	if err != nil {
		return fmt.Errorf("have its endpoints served again: %w", err)
	}
	defer resp.Body.Close()
	return nil // The status is ignored, because there is no drain to cancel if the container exited after all.
}

// stop asks the engine to stop a container and waits until it has. The engine continues even if the request is
// cancelled.
func (o Options) stop(ctx context.Context, id string) error {
	query := make(url.Values)
	if o.Ends != nil {
		query.Set("t", strconv.Itoa(*o.Ends))
	}
	resp, err := send(ctx, o.Engine, http.MethodPost, "/containers/"+id+"/stop", query)
	if err != nil {
		return fmt.Errorf("stop it: %w", err)
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusNoContent, http.StatusNotModified, http.StatusNotFound:
		// The container has exited, or was removed on exit.
		return nil
	default:
		return fmt.Errorf("the container engine does not stop it: %s", message(resp))
	}
}

// send sends a request over a Unix socket.
func send(ctx context.Context, socket, method, path string, query url.Values) (*http.Response, error) {
	u := url.URL{Scheme: "http", Host: "localhost", Path: path, RawQuery: query.Encode()}
	r, err := http.NewRequestWithContext(ctx, method, u.String(), nil)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		var d net.Dialer
		return d.DialContext(ctx, "unix", socket)
	}}
	return transport.RoundTrip(r)
}

// errorMessage extracts the error text from an unexpected response.
func message(resp *http.Response) string {
	const enough = 4 << 10
	b, _ := io.ReadAll(io.LimitReader(resp.Body, enough)) // A partial body is good enough.
	var said struct {
		Message string `json:"message"`
	}
	if json.Unmarshal(b, &said) == nil && said.Message != "" {
		return said.Message
	}
	if text := strings.TrimSpace(string(b)); text != "" {
		return text
	}
	return resp.Status
}
