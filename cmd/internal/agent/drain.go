package agent

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sort"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/cmd/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/sys/openconns"
)

// containerDrain tracks a container that rollcall stop is about to stop. Its endpoints are withdrawn from clients while
// the drain exists.
type drain struct {
	name, instance string // The container's name and instance.
	// Connection trackers by endpoint. Only the request that waits for the drain uses them.
	open map[netip.AddrPort]*openconns.Connections
	// Cancels the drain when it fires. Nil while the request is still waiting.
	end *time.Timer
}

// startDrain withdraws a container's endpoints from clients until cancelDrain is called. It returns nil if the
// container has no endpoints.
func (t *table) drain(id string) *drain {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range t.rows {
		if r.ID() == id {
			t.drains[r.Instance].forget() // An earlier drain's timer must not undo this one.
			d := &drain{name: r.Container, instance: r.Instance, open: make(map[netip.AddrPort]*openconns.Connections)}
			t.drains[r.Instance] = d
			t.drained()
			return d
		}
	}
	return nil
}

// cancelDrain ends d unless a newer drain has replaced it. It reports whether any endpoint went back into service.
func (t *table) undrain(d *drain) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.drains[d.instance] != d {
		return false
	}
	d.forget()
	delete(t.drains, d.instance)
	return t.drained()
}

func (d *drain) forget() {
	if d != nil && d.end != nil {
		d.end.Stop()
	}
}

// findDrain returns the active drain of a container, or nil.
func (t *table) draining(id string) *drain {
	t.mu.Lock()
	defer t.mu.Unlock()
	for instance, d := range t.drains {
		if strings.HasPrefix(instance, id+" ") {
			return d
		}
	}
	return nil
}

// applyDrains updates each endpoint's draining flag from t.drains. It reports whether any endpoint stopped draining.
// The caller must hold mu.
func (t *table) drained() (back bool) {
	for _, r := range t.rows {
		was := r.leaves
		r.leave(t.leaves(r.Endpoint))
		back = back || was && !r.leaves
	}
	t.changed.Set()
	return back
}

// refreshContainers rereads all containers and waits for the result, because the engine's events may be delayed.
func (t *table) look(ctx context.Context) error {
	if t.opts.Socket == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookWithin)
	defer cancel()
	told := make(chan struct{})
	select {
	case t.again <- told:
	case <-ctx.Done():
		return errUnknown
	}
	select {
	case <-told:
		return nil
	case <-ctx.Done():
		return errUnknown
	}
}

var errUnknown = errors.New("the agent does not know what runs: see its log")

// refreshTimeout is long enough for a container engine that has many containers or has just started.
const lookWithin = 10 * time.Second

// replacementTimeout is how long a new container that is not in service blocks drains of its service's other
// containers.
const newFor = time.Minute

// checkReplacementReady returns an error if another container of the same service has just started and is not in
// service yet. Until the replacement gets traffic, the container to be drained may be its service's last endpoint.
func (t *table) before(id string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	serves := make(map[string]bool)
	for _, r := range t.rows {
		if r.ID() == id && r.served {
			serves[r.Member.Service] = true
		}
	}
	for _, r := range t.rows {
		if r.ID() != id && serves[r.Member.Service] && !r.served && !r.leaves && time.Since(r.since) < newFor {
			return fmt.Errorf("container %s has just started, and does not serve %s yet: see the log of the agent, or stop that one first", r.Container, r.Member.Service)
		}
	}
	return nil
}

// drainingEndpoint is an endpoint that is being drained, with the EDS server's latest report on it.
type leaving struct {
	containers.Endpoint
	said agentproto.Said
}

// drainingEndpoints returns the endpoints of d that clients may still be using. active is false if the drain was
// cancelled.
func (t *table) leaving(d *drain) (list []leaving, drains bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range t.rows {
		if r.Instance == d.instance && !(r.said.Gone && len(r.said.Unsure) == 0) {
			list = append(list, leaving{r.Endpoint, r.said})
		}
	}
	sort.Slice(list, func(i, j int) bool { return list[i].Member.Endpoint.Addr.Compare(list[j].Member.Endpoint.Addr) < 0 })
	return list, t.drains[d.instance] != nil
}

// blockers describes what the drain is waiting for. It is empty once no client has a request in flight.
func (d *drain) waits(list []leaving) (behind []string) {
	for _, e := range list {
		said := []string{e.said.Behind}
		switch {
		case e.said.Gone:
			said = d.connections(e)
		case e.said.Behind == "":
			said = []string{"no EDS server has answered yet"}
		}
		for _, s := range said {
			behind = append(behind, e.Member.Service+": "+s)
		}
	}
	return behind
}

// connectionBlockers describes the open connections from clients that do not report their requests, and so may still
// have some in flight.
func (d *drain) connections(e leaving) []string {
	addr, inner := e.Member.Endpoint.Addr, e.Inner
	if d.open[addr] == nil {
		if !e.Seen() {
			return []string{"requests may be in flight: for the agent to see the container's connections, run it outside of containers, or with --pid host"}
		}
		if !inner.IsValid() {
			inner = addr
		}
		d.open[addr] = openconns.Published(addr, e.Process, inner)
	}
	return d.open[addr].Waits(e.said.Unsure)
}

// undoDrainDelay is how long a drained container that keeps running stays out of service beyond its stop timeout.
const keepOut = time.Minute

// scheduleUndo arranges for a drained container to go back into service if it is still running well after its stop
// timeout.
func (t *table) keep(d *drain, ends time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.drains[d.instance] != d {
		return
	}
	d.end = time.AfterFunc(ends+keepOut, func() {
		if t.undrain(d) {
			t.opts.Logger.Warn("container runs on although it was drained to be stopped: its endpoints are served again", "container", d.name)
		}
	})
}
