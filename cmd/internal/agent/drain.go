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

// drain is a container that somebody is about to stop: its endpoints are taken from clients.
type drain struct {
	name, instance string                                    // of the container
	open           map[netip.AddrPort]*openconns.Connections // of the one request that waits for it
	end            *time.Timer                               // undoes it; nil while the request waits
}

// drain takes the endpoints of a container from clients, until undrain. It returns nil if the container has none.
func (t *table) drain(id string) *drain {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range t.rows {
		if r.ID() == id {
			t.drains[r.Instance].forget() // it gives nothing back then
			d := &drain{name: r.Container, instance: r.Instance, open: make(map[netip.AddrPort]*openconns.Connections)}
			t.drains[r.Instance] = d
			t.drained()
			return d
		}
	}
	return nil
}

// undrain gives back what d took. It reports whether anything is served again.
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

// draining returns the drain of a container; nil if there is none.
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

// drained has the rows follow the drains. It reports whether any is back. The caller holds mu.
func (t *table) drained() (back bool) {
	for _, r := range t.rows {
		was := r.leaves
		r.leave(t.leaves(r.Endpoint))
		back = back || was && !r.leaves
	}
	t.changed.Set()
	return back
}

// look returns once what runs now is known: an event may come late.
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

// lookWithin is for a container engine that has many containers, or has just started.
const lookWithin = 10 * time.Second

// newFor is how long others wait for a container that has started and is not in service.
const newFor = time.Minute

// before returns what a drain of a container has to wait for; nil: nothing. One that was started in its place is in service a
// moment later, and until then it may be the last one of its service.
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

// leaving is an endpoint of a drain, and how far clients are with it.
type leaving struct {
	containers.Endpoint
	said agentproto.Said
}

// leaving returns the endpoints that clients may still use, and false if they were given back.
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

// waits says what a drain waits for; nothing once no client has a request at its endpoints.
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

// connections says on which ones requests may be in flight that no client reports.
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

// keepOut is how long after a drain, and after the time that a container has to end by itself, its endpoints stay out although it runs on.
const keepOut = time.Minute

// keep has the endpoints of a container that is told to stop come back if it still runs after a time.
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
