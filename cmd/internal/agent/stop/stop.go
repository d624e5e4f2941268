// Package stop stops containers of this machine without losing a request: the agent of the machine takes their endpoints from
// clients, and then the container engine is asked to stop them, with the rights of whoever runs this. It is no part of the agent,
// which only reads from the engine.
//
// The agent is at the abstract Unix socket @rollcall-agent. A machine can have one for each engine, and the one that has the
// container is found. If a stop is interrupted, the container is back in service a minute after its time to stop at the latest.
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

// Options say how to stop a container.
type Options struct {
	Engine string           // its socket
	Agents []string         // likewise: all of this machine, of which one knows the container
	Drain  time.Duration    // longest time to wait for clients
	Ends   *int             // seconds that the container has to end by itself; negative: for ever; nil: as it is configured
	Tell   func(say string) // what clients are waited for
}

// Stopped says how a container was stopped.
type Stopped struct {
	Ran    bool
	Served bool          // rollcall had endpoints of it
	Drain  time.Duration // until no client had a request there
	Took   time.Duration // altogether
	Behind []string      // who may still have had some
}

// ErrUnknown is returned for a container that does not exist.
var ErrUnknown = errors.New("the container engine has no container of this name or id")

// ErrNotNow is wrapped by the reason why a container is not stopped now.
var ErrNotNow = errors.New("it runs on")

const (
	settle = 5 * time.Second  // for the end of a stop that has failed
	answer = 15 * time.Second // for the agent, beside the time of the drain
)

// Container stops the container that has a name, or whose id begins so. If that fails, its endpoints are served again.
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

// drain has an agent take the endpoints of a container from clients, and returns its socket; "" if there are none.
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

// ask returns the answer of the agent that has endpoints of a container, and its socket. Where none has, it is that of one that
// refuses to say, if there is any.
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

// undrain has an agent give the endpoints back.
func undrain(ctx context.Context, socket, id string) error {
	ctx, cancel := context.WithTimeout(ctx, settle)
	defer cancel()
	resp, err := send(ctx, socket, http.MethodDelete, "/drain/"+id, nil)
	if err != nil {
		return fmt.Errorf("have its endpoints served again: %w", err)
	}
	defer resp.Body.Close()
	return nil // none is drained if it has ended after all
}

// stop has the engine stop a container, and waits for that. The engine goes on if the request ends before.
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
	case http.StatusNoContent, http.StatusNotModified, http.StatusNotFound: // it has ended, or was removed at its end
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

// message is what an answer says that is none of the wanted ones.
func message(resp *http.Response) string {
	const enough = 4 << 10
	b, _ := io.ReadAll(io.LimitReader(resp.Body, enough)) // what arrived says enough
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
