// Package stop implements `rollcall stop`, which stops local containers without losing requests. It asks the machine's
// agent to drain a container's endpoints, and then asks the container engine to stop it, with the permissions of the
// calling user. It is separate from the agent because the agent only reads from the engine. The other requests that
// `rollcall replace` makes with the user's permissions are here too.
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
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/agent"
	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// Options configure how a container is stopped.
type Options struct {
	Engine       string        // Socket of the container engine.
	Agents       []string      // Control sockets of all agents on this machine.
	DrainTimeout time.Duration // Maximum time to wait for clients.
	// Maximum time to wait for a new container of the same service. If it is zero, that wait counts towards DrainTimeout.
	StartTimeout time.Duration
	Force        bool // Whether to stop the container even if a new one of its service is not in service.
	// Seconds that the container has to exit before it is killed. Negative means no limit, and nil uses the container's
	// setting.
	StopTimeout *int
	OnProgress  func(message string) // Receives messages about what the command is waiting for, and warnings.
	// BeforeStop is called between the drain and the stop. If it returns an error, the container goes back into service.
	// It may be nil.
	BeforeStop func(ctx context.Context) error
}

// Result describes how a container was stopped.
type Result struct {
	WasRunning     bool
	WasServed      bool          // Whether the container had registered endpoints.
	ID             string        // The container's ID, if WasServed.
	Services       []string      // The services in its labels, if WasServed.
	DrainTime      time.Duration // Time until no client had a request in flight.
	TotalTime      time.Duration // Time for the drain and the stop together.
	PendingClients []string      // Clients that may still have had requests when the drain timed out.
}

// ErrNoSuchContainer is returned for a container that does not exist.
var ErrNoSuchContainer = errors.New("the container engine has no container of this name or id")

// ErrLeftRunning is wrapped by errors that explain why a container cannot be stopped right now.
var ErrLeftRunning = errors.New("it is still running")

const (
	undrainTimeout = 5 * time.Second // Limits cancelling the drain after a failed stop.
	// The wait for a new container is only reported after this time, because it is usually shorter.
	quietStartWait = time.Second
	agentTimeout   = 15 * time.Second // Time that the agent gets in addition to the drain timeout.
)

// Container drains and stops the container with the given name or ID prefix. If stopping fails, its endpoints go back
// into service.
func Container(ctx context.Context, o Options, name string) (result Result, err error) {
	began := time.Now()
	c, known, err := containers.Find(ctx, o.Engine, name)
	switch {
	case err != nil:
		return result, err
	case !known:
		return result, ErrNoSuchContainer
	case !c.Running:
		return result, nil
	}
	result.WasRunning = true
	// The agent needs the stop timeout, because it cancels the drain if the container is still running well after that.
	stopTimeout := c.StopTimeout
	if o.StopTimeout != nil {
		stopTimeout = time.Duration(*o.StopTimeout) * time.Second
	}
	if stopTimeout < 0 { // There is no limit, so use the longest time that the agent accepts.
		stopTimeout = agent.MaxDrainDuration
	}
	agentSocket, pending, err := o.drain(ctx, c.ID, stopTimeout)
	result.WasServed = agentSocket != ""
	result.PendingClients = pending
	if err != nil {
		return result, err
	}
	if result.WasServed {
		result.ID, result.Services = c.ID, containers.ServicesOf(c.Labels)
	}
	result.DrainTime = time.Since(began)
	if o.BeforeStop != nil {
		err = o.BeforeStop(ctx)
	}
	if err == nil && result.WasServed {
		o.warnOfDroppedRequests(ctx, agentSocket, c.ID)
	}
	if err == nil {
		err = o.stop(ctx, c.ID)
	}
	if err != nil && result.WasServed && ctx.Err() == nil {
		err = errors.Join(err, undrain(ctx, agentSocket, c.ID))
	}
	result.TotalTime = time.Since(began)
	return result, err
}

// warnOfDroppedRequests warns if requests fail because a group of the service's split is empty. It runs after the drain,
// because a check before it would miss a group whose containers are all stopped at the same time.
func (o Options) warnOfDroppedRequests(ctx context.Context, agentSocket, id string) {
	// The container is stopped with or without this warning.
	if status, _, _ := agent.QueryContainer(ctx, agentSocket, id); status.Dropping != "" {
		o.OnProgress("warning: " + status.Dropping + "; start an endpoint of that group, or change the split with rollcall split")
	}
}

// drain asks the agents to drain a container's endpoints. It returns the socket of the agent that did, or "" if the
// container has no endpoints.
func (o Options) drain(
	ctx context.Context,
	id string,
	stopTimeout time.Duration,
) (agentSocket string, pending []string, err error) {
	o.DrainTimeout, stopTimeout = min(o.DrainTimeout, agent.MaxDrainDuration), min(stopTimeout, agent.MaxDrainDuration)
	o.StartTimeout = min(o.StartTimeout, agent.MaxDrainDuration)
	requestCtx, cancel := context.WithTimeout(ctx, o.StartTimeout+o.DrainTimeout+agentTimeout)
	defer cancel()
	agentSocket, resp, err := o.requestDrain(requestCtx, id, stopTimeout)
	if err != nil && ctx.Err() != nil {
		return "", nil, fmt.Errorf("it is still running: %w", ctx.Err())
	}
	if err != nil {
		return "", nil, fmt.Errorf("no rollcall agent responds on this machine, so the container was not drained "+
			"and is still running: start rollcall agent, or stop the container with the engine's own command: %w", err)
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
	case http.StatusNotFound:
		return "", nil, nil
	case http.StatusConflict:
		return "", nil, fmt.Errorf("%w: %s", ErrLeftRunning, errorMessage(resp))
	default:
		return "", nil, fmt.Errorf("the agent could not drain it: %s", errorMessage(resp))
	}
	var last agent.Progress
	err = agentproto.Read(resp.Body, func(p agent.Progress) error {
		last = p
		if !p.Done && !p.Cancelled {
			o.OnProgress("waiting: " + strings.Join(p.Blockers, "; "))
		}
		return nil
	})
	switch {
	case ctx.Err() != nil:
		return agentSocket, nil, fmt.Errorf("it is still running and is back in service: %w", ctx.Err())
	case last.Cancelled:
		return agentSocket, nil, fmt.Errorf("%w: another command cancelled its drain", ErrLeftRunning)
	case !last.Done:
		return agentSocket, nil, fmt.Errorf("it is still running: the agent did not finish the drain: %w",
			cmp.Or(err, io.ErrUnexpectedEOF))
	}
	for _, warning := range last.Warnings {
		o.OnProgress("warning: " + warning)
	}
	return agentSocket, last.Blockers, nil
}

// requestDrain asks the agents to start the drain. An agent responds only once it has finished waiting for a new
// container, so the first request allows only a short wait, which reveals what there is to wait for.
func (o Options) requestDrain(
	ctx context.Context,
	id string,
	stopTimeout time.Duration,
) (agentSocket string, resp *http.Response, err error) {
	query := url.Values{agent.ParamWait: {o.DrainTimeout.String()}, agent.ParamStopTimeout: {stopTimeout.String()}}
	if o.Force {
		query.Set(agent.ParamForce, "true")
	}
	if o.StartTimeout > 0 {
		query.Set(agent.ParamStartTimeout, min(o.StartTimeout, quietStartWait).String())
	}
	agentSocket, resp, err = o.askAgents(ctx, "/drain/"+id, query)
	if err != nil {
		return agentSocket, resp, err
	}
	// The agent sets Retry-After if a new container is not in service yet, so that waiting longer may help.
	isStillStarting := resp.Header.Get("Retry-After") != ""
	if !isStillStarting || o.StartTimeout <= quietStartWait {
		return agentSocket, resp, nil
	}
	o.OnProgress("waiting: " + errorMessage(resp))
	_ = resp.Body.Close()
	query.Set(agent.ParamStartTimeout, (o.StartTimeout - quietStartWait).String())
	return o.askAgents(ctx, "/drain/"+id, query)
}

// askAgents sends the request to each agent until one accepts it, and returns that agent's socket and response. If none
// accepts, it prefers an error response to a 404.
func (o Options) askAgents(
	ctx context.Context,
	path string,
	query url.Values,
) (agentSocket string, resp *http.Response, err error) {
	err = errors.New("no socket of an agent was found")
	for _, socket := range o.Agents {
		next, sendErr := send(ctx, socket, http.MethodPost, path, query)
		switch {
		case sendErr != nil && resp == nil:
			err = sendErr
		case sendErr != nil: // An earlier agent's response says more than this error.
		case resp != nil && next.StatusCode == http.StatusNotFound: // It also says more than a 404.
			_ = next.Body.Close()
		default:
			if resp != nil {
				_ = resp.Body.Close()
			}
			agentSocket, resp, err = socket, next, nil
		}
		if resp != nil && resp.StatusCode == http.StatusOK {
			break
		}
	}
	return agentSocket, resp, err
}

// undrain asks an agent to put a container's endpoints back into service.
func undrain(ctx context.Context, socket, id string) error {
	ctx, cancel := context.WithTimeout(ctx, undrainTimeout)
	defer cancel()
	resp, err := send(ctx, socket, http.MethodDelete, "/drain/"+id, nil)
	if err != nil {
		return fmt.Errorf("put its endpoints back into service: %w", err)
	}
	defer resp.Body.Close()
	return nil // The status is ignored, because there is no drain to cancel if the container exited after all.
}

// stop asks the engine to stop a container and waits until it has. The engine continues even if the request is
// cancelled.
func (o Options) stop(ctx context.Context, id string) error {
	query := make(url.Values)
	if o.StopTimeout != nil {
		query.Set("t", strconv.Itoa(*o.StopTimeout))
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
		return fmt.Errorf("the container engine could not stop it: %s", errorMessage(resp))
	}
}

// send sends a request to an agent's or an engine's socket.
func send(ctx context.Context, socket, method, path string, query url.Values) (*http.Response, error) {
	u := url.URL{
		Scheme:   "http",
		Host:     "localhost",
		Path:     path,
		RawQuery: query.Encode(),
	}
	r, err := http.NewRequestWithContext(ctx, method, u.String(), nil)
	if err != nil {
		return nil, err
	}
	return containers.Transport(socket).RoundTrip(r)
}

// errorMessage extracts the error text from an unexpected response.
func errorMessage(resp *http.Response) string {
	const maxBody = 4 << 10
	b, _ := io.ReadAll(io.LimitReader(resp.Body, maxBody)) // A partial body is good enough.
	var body struct {
		Message string `json:"message"`
	}
	if json.Unmarshal(b, &body) == nil && body.Message != "" {
		return body.Message
	}
	if text := strings.TrimSpace(string(b)); text != "" {
		return text
	}
	return resp.Status
}
