package agent

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
)

// errNotInServiceYet is wrapped by the error about a new container that may still come into service.
var errNotInServiceYet = errors.New("is not in service yet")

// containerRun is one run of a container that may be meant to replace another container of the same service.
type containerRun struct {
	instance, name string
	// Why the run cannot take over the traffic, as the rest of a sentence about the container. Nil if it can.
	problem error
}

// checkReplacementReady returns an error if container id should keep running, because the newest container of one of
// its services has started since newSince and is not in service. Container id may then be the service's last endpoint.
// The error wraps errNotInServiceYet if waiting may help.
func (t *endpointTable) checkReplacementReady(id string, newSince time.Time) (pending error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, ep := range t.endpoints {
		if ep.ID() != id || !ep.served {
			continue
		}
		_, started := containers.SplitInstance(ep.Instance)
		newest := newestRun(t.runsOf(ep.Member.Service, newSince), cmpx.Later(started, newSince))
		if newestID, _ := containers.SplitInstance(newest.instance); newest.problem == nil || newestID == id {
			continue
		}
		err := fmt.Errorf("%s, the newest container of %s, %w", newest.name, ep.Member.Service, newest.problem)
		if !errors.Is(err, errNotInServiceYet) {
			return err
		}
		pending = err
	}
	return pending
}

// newestRun returns the run that started last, or the zero value if none started after the given time. If a run is
// listed twice, the first entry wins.
func newestRun(runs []containerRun, after time.Time) (newest containerRun) {
	for _, run := range runs {
		if _, started := containers.SplitInstance(run.instance); started.After(after) {
			newest, after = run, started
		}
	}
	return newest
}

// runsOf returns the runs that could be meant to serve a service. It leaves out those that were told to stop, because
// the operator has already dealt with them. The caller must hold mu.
func (t *endpointTable) runsOf(service string, newSince time.Time) (runs []containerRun) {
	crashed := make(map[string]bool) // IDs of the new containers that have crashed while they were in service.
	for _, e := range t.exits {
		if !slices.Contains(e.Services, service) || t.wasStopped(e) {
			continue
		}
		problem := errors.New("has exited")
		if e.Code != 0 {
			problem = fmt.Errorf("has exited with code %d", e.Code)
		}
		runs = append(runs, containerRun{e.Instance, e.Container, problem})
		if id, started := containers.SplitInstance(e.Instance); started.After(newSince) && t.wasServed(e.Instance) {
			crashed[id] = true
		}
	}
	for _, r := range t.refused {
		// If the label with the service's name is itself misspelled, the container could be meant for any service.
		if r.Service == service || r.Service == "" {
			runs = append(runs, containerRun{r.Instance, r.Container, errors.New("was refused: " + r.Reason)})
		}
	}
	for _, ep := range t.endpoints {
		if ep.Member.Service != service || ep.draining {
			continue
		}
		run := containerRun{instance: ep.Instance, name: ep.Container}
		switch reason, refused := ep.whyNotInService(); {
		case crashed[ep.ID()]:
			run.problem = errors.New("has crashed and was restarted")
		case refused:
			run.problem = errors.New("was refused: " + reason)
		case reason != "":
			run.problem = fmt.Errorf("%w: %s", errNotInServiceYet, reason)
		}
		runs = append(runs, run)
	}
	return runs
}

// whyNotInService returns why the endpoint gets no traffic as far as the agent knows, or "" if it does. refused is true
// if waiting will not help.
func (ep *localEndpoint) whyNotInService() (reason string, refused bool) {
	if reason, refused = ep.whyNotRegistered(); reason != "" {
		return reason, refused
	}
	switch {
	case ep.draining:
		return "it is draining", false
	case !ep.Ready:
		return ep.NotReadyReason, false
	case ep.health != fleet.Healthy:
		return "its health check fails" + ep.lastFailureSuffix(), false
	case ep.served:
		return "", false
	default:
		return cmp.Or(ep.lastReply.Cause, "no EDS server has answered yet"), false
	}
}

// whyNotRegistered returns why the EDS servers have no registration from this agent for the endpoint, or "" if the
// agent knows no reason. refused is true if waiting will not help.
func (ep *localEndpoint) whyNotRegistered() (reason string, refused bool) {
	switch {
	case ep.draining:
		return "", false
	case ep.loggedError != "":
		return ep.loggedError, true
	case isUnregistered(ep.lastReply):
		return ep.lastReply.Cause, ep.lastReply.Rejected
	case ep.isPortTaken && ep.isUnchecked():
		return ep.lastFailure + ": stop that program, or give the container another port", true
	case ep.IsImageCheckPending():
		return ep.NotReadyReason, false
	case ep.isUnchecked():
		check, _, _ := strings.Cut(ep.AgentCheck(), "?") // The query string may hold a secret.
		return fmt.Sprintf("its health check (%s) has not passed yet%s", check, ep.lastFailureSuffix()), false
	default:
		return "", false
	}
}

// lastFailureSuffix returns the result of the last health check for the end of a reason, or "" unless it failed.
func (ep *localEndpoint) lastFailureSuffix() string {
	if ep.lastFailure == "" {
		return ""
	}
	return "; last result: " + ep.lastFailure
}

// isUnregistered reports whether an EDS server says in reply that it has not registered the endpoint.
func isUnregistered(reply agentproto.Reply) bool { return reply.Rejected || reply.Retrying }
