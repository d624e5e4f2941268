package sim

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// This file holds the overrides that refer to a container or a machine by name, and the renames that they may miss.

const pinnedService = "cart"

// fullName returns the name by which overrides refer to a slot's container.
func (s *slot) fullName() string { return s.containerName + "@" + s.machine.agentName }

// containerDrain returns the drain for the name that a container has now. Its value is drained or absent.
func (w *world) containerDrain(s *slot) *record {
	return w.containerDrainNamed(s.service, s.fullName())
}

func (w *world) containerDrainNamed(service, name string) *record {
	path := fmt.Sprintf("/edsservice/%s/hosts/%s?", service, name)
	return w.drainByName(name, &record{
		name:    "the override of container " + name,
		service: service,
		request: func(value string) request {
			if value == absent {
				return request{method: http.MethodDelete, path: path}
			}
			return request{method: http.MethodPatch, path: path, body: object{"state": drained}}
		},
		read: func(o client.Override) (string, bool) { return string(o.State), o.Host == name },
	})
}

// machineDrain returns the drain for the name that a machine has now. Its value is drained or absent.
func (w *world) machineDrain(m *machine) *record {
	name := m.agentName
	return w.drainByName(name, &record{
		name: "the override of machine " + name,
		request: func(value string) request {
			body := object{"state": drained}
			if value == absent {
				body["state"] = nil
			}
			return request{method: http.MethodPatch, path: "/hosts?tag=machine=" + name, body: body}
		},
		read: func(o client.Override) (string, bool) { return string(o.State), o.Selector["tag.machine"] == name },
	})
}

// drainByName returns the drain that the operator already has for a name, or else adds r.
func (w *world) drainByName(name string, r *record) *record {
	if known := w.operator.drainsByName[name]; known != nil {
		return known
	}
	r.isApplied = func(e *envoy, value string) bool {
		return value == absent || !slices.ContainsFunc(w.slots, func(s *slot) bool {
			return slices.Contains(w.drainsOf(s.app), r) && e.routesTo(s.service, s.app.addr)
		})
	}
	w.operator.drainsByName[name] = w.operator.add(r)
	return r
}

// drainsOf returns the records that would drain an application, by its address or by its present names.
func (w *world) drainsOf(a *app) []*record {
	drains := []*record{w.operator.drains[a.target()]}
	if a.containerName != "" {
		drains = append(drains, w.operator.drainsByName[a.fullName()], w.operator.drainsByName[a.machine.agentName])
	}
	return filter(drains, func(r *record) bool { return r != nil })
}

// pinRecord has the name of the pinned container as its value, and stores that as the override's reason. It sends only
// the container's address, which the server ties to the name.
func (w *world) pinRecord() *record {
	path := "/edsservice/" + pinnedService + "?"
	return &record{
		name: "the pin of " + pinnedService,
		request: func(name string) request {
			if name == absent {
				return request{method: http.MethodDelete, path: path}
			}
			addr := w.containerNamed(name).app.addr
			body := object{"hosts": []object{{"ip_address": addr.Addr(), "port": addr.Port()}}}
			return request{method: http.MethodPut, path: path + "reason=" + name, body: body}
		},
		read: func(o client.Override) (string, bool) {
			if o.Mode != "pin" {
				return "", false
			}
			// The servers put a renamed machine's new name into the tags.
			if tagged := agentproto.ContainerKey(o.Hosts[0].Tags.Further); strings.HasPrefix(tagged, o.Reason) {
				return tagged, true
			}
			return o.Reason, true
		},
		isApplied: isCheckedByComparison,
	}
}

// pinIn returns the name of the container to which a service is pinned, given the values of the records.
func (w *world) pinIn(values map[*record]string, service string) (name string, isPinned bool) {
	name = values[w.operator.pin]
	return name, service == pinnedService && name != "" && name != absent
}

// containerNamed returns the slot whose container has a full name now, or nil.
func (w *world) containerNamed(name string) *slot {
	for _, s := range w.slots {
		if s.containerName != "" && s.fullName() == name {
			return s
		}
	}
	return nil
}

// renameContainer runs `docker rename`.
func (w *world) renameContainer(s *slot) {
	w.rename("containers", []*slot{s}, func() {
		s.containerName += "r"
		s.machine.engine.rename(s.app)
	})
}

// renameMachine restarts an agent under another name. That happens with a new --name, or with a new host name on a
// machine that has not joined.
func (w *world) renameMachine(m *machine) {
	w.rename("machines", filter(m.slots, func(s *slot) bool { return s.containerName != "" }), func() {
		m.agent.terminate()
		w.await(m.agent.exited)
		from := m.agentName
		m.agentName += "r"
		w.expectOverridesToFollow(m, from)
		w.startAgent(m)
		w.sleep(20 * time.Second) // The servers move the overrides within a few seconds, or not at all.
	})
}

// expectOverridesToFollow allows the overrides for a machine's former name to move to its present one. They do so only if a
// server sees the name of a running container change, which a fault can prevent.
func (w *world) expectOverridesToFollow(m *machine, from string) {
	for _, name := range slices.Sorted(maps.Keys(w.operator.drainsByName)) {
		old := w.operator.drainsByName[name]
		container, isOnMachine := strings.CutSuffix(name, "@"+from)
		if !old.mayBe(drained) || (!isOnMachine && name != from) {
			continue
		}
		moved := w.machineDrain(m)
		if isOnMachine {
			moved = w.containerDrainNamed(old.service, container+"@"+m.agentName)
		}
		old.possible, old.isWritten = append(old.possible, absent), true
		moved.possible, moved.isWritten = append(moved.possible, drained), true
	}
	// An override for a container's former name follows the machine too, and is still outdated afterwards.
	for _, s := range m.slots {
		for _, name := range slices.Clone(s.formerNames) {
			if container, isOnMachine := strings.CutSuffix(name, "@"+from); isOnMachine && container != s.containerName {
				s.formerNames = append(s.formerNames, container+"@"+m.agentName)
			}
		}
	}
	pin := w.operator.pin
	for _, name := range pin.possible {
		if container, isOnMachine := strings.CutSuffix(name, "@"+from); isOnMachine {
			pin.possible, pin.isWritten = append(pin.possible, container+"@"+m.agentName), true
		}
	}
}

// rename changes the names of some containers, and records which of them thereby escape their drains.
func (w *world) rename(what string, slots []*slot, change func()) {
	drainedBefore := filter(slots, func(s *slot) bool { return w.staysDrained(s.app) })
	for _, s := range slots {
		w.tracef("%s, which is %s, is renamed", s.app, s.fullName())
		s.formerNames = append(s.formerNames, s.fullName())
		if w.operator.pin.settled == s.fullName() {
			w.count("renamed " + what + " with a pin")
		}
	}
	change()
	w.count("renamed " + what)
	w.round.escaped = filter(drainedBefore, func(s *slot) bool { return !w.staysDrained(s.app) })
	if len(w.round.escaped) > 0 {
		w.count("renamed " + what + " with a drain")
	}
}

// hasOutdatedName reports whether an override may refer to a container or a machine that runs under another name now.
func (w *world) hasOutdatedName() bool {
	isDrained := func(name string) bool {
		r := w.operator.drainsByName[name]
		return r != nil && r.mayBe(drained)
	}
	return slices.ContainsFunc(w.slots, func(s *slot) bool {
		return slices.ContainsFunc(s.formerNames, func(name string) bool {
			_, machineName, _ := strings.Cut(name, "@")
			isMachineMissed := machineName != s.machine.agentName && isDrained(machineName)
			return isDrained(name) || isMachineMissed || w.operator.pin.mayBe(name)
		})
	})
}
