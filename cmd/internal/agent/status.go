package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/cmd/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// Status is the response to GET /status on the control socket.
type Status struct {
	Engine      string `json:"engine,omitempty"`       // The engine's socket as the agent sees it. Empty without one.
	EngineError string `json:"engine_error,omitempty"` // Set if the agent has lost its engine.
	// IDs of the running containers that have rollcall labels. They identify the engine, whose socket may have another
	// path for an agent in a container.
	Containers []string `json:"containers,omitempty"`
}

// ContainerStatus is the response to GET /containers/CONTAINER on the control socket, where CONTAINER is a full ID. The
// status is 404 if the agent knows no such running container.
type ContainerStatus struct {
	Reason  string `json:"reason,omitempty"`  // Why one of its endpoints is not in service. Empty if all are.
	Refused bool   `json:"refused,omitempty"` // Whether waiting will not help.
	// Behind describes the clients that have not acknowledged all of its endpoints. Empty if there are none.
	Behind string `json:"behind,omitempty"`
	// Clients is the number of clients that have acknowledged it. It is -1 if the EDS server is too old to tell.
	Clients int `json:"clients"`
}

const (
	rolloutTimeout   = 4 * time.Second // Limits a query to the EDS server, which in turn queries its peers.
	maxResponseBytes = 1 << 20
)

func (c controlHandler) handleStatus(w http.ResponseWriter, _ *http.Request) {
	_ = progressWriter{w, http.NewResponseController(w)}.write(c.table.status()) // The caller may have gone away.
}

func (t *endpointTable) status() Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := Status{Engine: containers.ResolveSocket(t.opts.EngineSocket), EngineError: t.engine.lostReason(time.Now())}
	for _, ep := range t.endpoints {
		s.Containers = append(s.Containers, ep.ID())
	}
	for _, r := range t.refused {
		if id, _ := containers.SplitInstance(r.Instance); id != "" {
			s.Containers = append(s.Containers, id)
		}
	}
	return s
}

// hasContainer reports whether the table has a running container with the given ID.
func (t *endpointTable) hasContainer(id string) bool {
	return slices.Contains(t.status().Containers, id)
}

func (c controlHandler) handleContainerStatus(w http.ResponseWriter, r *http.Request) {
	id := r.PathValue("container")
	status, endpoints, known := c.table.containerStatus(id)
	if !known {
		http.Error(w, "the agent has not seen it", http.StatusNotFound)
		return
	}
	for _, e := range endpoints {
		if status.Reason == "" {
			rollout, err := c.table.server.Load().rollout(r.Context(), e.Member.Service, e.Member.Endpoint.Addr)
			status.addRollout(rollout, err)
		}
	}
	_ = progressWriter{w, http.NewResponseController(w)}.write(status) // The caller may have gone away.
}

// containerStatus returns what the agent itself knows about a container, and the container's endpoints.
func (t *endpointTable) containerStatus(id string) (s ContainerStatus, endpoints []containers.Endpoint, known bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range t.refused {
		if refusedID, _ := containers.SplitInstance(r.Instance); refusedID == id {
			return ContainerStatus{Reason: r.Reason, Refused: true}, nil, true
		}
	}
	for _, ep := range t.endpoints {
		if ep.ID() != id {
			continue
		}
		endpoints = append(endpoints, ep.Endpoint)
		if reason, refused := ep.whyNotInService(); reason != "" && !s.Refused {
			s.Reason, s.Refused = reason, refused
		}
	}
	return s, endpoints, len(endpoints) > 0
}

// addRollout adds the EDS server's answer about one of the container's endpoints.
func (s *ContainerStatus) addRollout(r agentproto.Rollout, err error) {
	switch {
	case errors.Is(err, ErrNotFound):
		s.Clients = -1
	case err != nil:
		s.Reason = err.Error()
	case !r.Served:
		s.Reason = cmp.Or(r.Cause, "the EDS server has no registration for it")
	case r.Acked < r.Clients:
		s.Behind = fmt.Sprintf("%d of %d clients have it", r.Acked, r.Clients)
		if len(r.Behind) > 0 {
			s.Behind += "; missing: " + strings.Join(r.Behind, ", ")
		}
	default:
		s.Clients = max(s.Clients, r.Clients)
	}
}

// serverConn is the reporter's connection to an EDS server.
type serverConn struct {
	host      string
	transport http.RoundTripper
}

// rollout asks the EDS server whether an endpoint is served, and which clients have acknowledged it. s may be nil.
func (s *serverConn) rollout(ctx context.Context, service string, addr netip.AddrPort) (r agentproto.Rollout, err error) {
	if s == nil {
		return r, errors.New("the agent is not connected to any EDS server")
	}
	ctx, cancel := context.WithTimeout(ctx, rolloutTimeout)
	defer cancel()
	query := url.Values{agentproto.ParamService: {service}, agentproto.ParamAddr: {addr.String()}}
	if err := getJSON(ctx, s.transport, "http://"+s.host+agentproto.RolloutPath+"?"+query.Encode(), &r); err != nil {
		return r, fmt.Errorf("query the EDS server at %s: %w", s.host, err)
	}
	return r, nil
}

// ErrNotFound means that an agent or an EDS server has answered a query with 404. Older releases do so for every query.
var ErrNotFound = errors.New("the response is 404 Not Found")

func getJSON(ctx context.Context, transport http.RoundTripper, address string, into any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
		return json.NewDecoder(io.LimitReader(resp.Body, maxResponseBytes)).Decode(into)
	case http.StatusNotFound:
		return ErrNotFound
	default:
		return fmt.Errorf("the response is %s", resp.Status)
	}
}

// queryTimeout limits a query on a control socket.
const queryTimeout = 2 * rolloutTimeout

// QueryStatus asks the agent at a control socket for its status.
func QueryStatus(ctx context.Context, socket string) (s Status, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	err = getJSON(ctx, containers.Transport(socket), "http://agent/status", &s)
	return s, err
}

// QueryContainer asks the agent at a control socket about a container. known is false if the agent has not seen it.
func QueryContainer(ctx context.Context, socket, id string) (s ContainerStatus, known bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	err = getJSON(ctx, containers.Transport(socket), "http://agent/containers/"+id, &s)
	if errors.Is(err, ErrNotFound) {
		return s, false, nil
	}
	return s, err == nil, err
}

// CheckHealth returns an error if the agent for an engine has lost that engine. An empty engine is the default one. An
// agent without a control socket still registers containers, so it is considered healthy.
func CheckHealth(ctx context.Context, engine string) error {
	sockets, _ := ControlSockets()
	// The socket's name depends on symbolic links, which may have gone together with the engine.
	if own := ControlSocket(cmp.Or(engine, containers.AnySocket)); slices.Contains(sockets, own) {
		sockets = []string{own}
	}
	for _, socket := range sockets {
		if status, _ := QueryStatus(ctx, socket); status.EngineError != "" {
			return fmt.Errorf("the agent has lost its container engine: %s", status.EngineError)
		}
	}
	return nil
}
