package sim

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

const (
	routedHost   = "www.example.org"
	splitService = "shop"
	waitTimeout  = 15 * time.Second
	absent       = "absent" // The value of a record that does not exist.
	drained      = "drain"
)

type operator struct {
	machine *machine
	// The seeds with releases have no route, and the others have no pin.
	route, split, pin *record
	login             *record // Nil except in the seeds with logins.
	drains            map[target]*record
	drainsByName      map[string]*record // By a container's NAME@MACHINE, or by a machine's name.
	records           []*record          // All of the above.

	canaries map[string]*canary // By the value that split has for them.
}

// record is one override, and what the operator may expect of it.
type record struct {
	name    string
	service string // Set only for the drain of a container.
	// request returns the request that sets the record to a value.
	request func(value string) request
	// read returns the record's value if an override is this record.
	read func(client.Override) (value string, isMatch bool)
	// isApplied reports whether an Envoy behaves as the value says.
	isApplied func(e *envoy, value string) bool

	settled string // Its value when the fleet last converged.
	// possible holds the values on which the fleet may converge next. There are several if a write got no answer, or if
	// the disks that held a write were lost.
	possible  []string
	write     write // The latest acknowledged write.
	isWritten bool  // It has been written in this round.
}

func newOperator(m *machine) *operator {
	return &operator{
		machine:      m,
		drains:       make(map[target]*record),
		drainsByName: make(map[string]*record),
		canaries:     make(map[string]*canary),
	}
}

// mayBe reports whether any server may have a value for the record.
func (r *record) mayBe(value string) bool {
	return r.settled == value || slices.Contains(r.possible, value)
}

func (o *operator) add(r *record) *record {
	r.settled = absent
	r.possible = []string{absent}
	o.records = append(o.records, r)
	return r
}

// routeRecord has the name of a service as its value.
func routeRecord() *record {
	path := "/routes/" + routedHost + "?prefix=/"
	return &record{
		name: "the route of " + routedHost,
		request: func(service string) request {
			if service == absent {
				return request{method: http.MethodDelete, path: path}
			}
			return request{method: http.MethodPut, path: path + "&ahead=true", body: object{"services": object{service: 1}}}
		},
		read: func(o client.Override) (string, bool) {
			for service := range o.Services {
				return service, true
			}
			return "", false
		},
		isApplied: func(e *envoy, service string) bool {
			actual, exists := e.routes[routedHost]
			isClosed := exists && actual == "" && service == protectedService
			return !e.isDynamic || actual == service || isClosed || (!exists && service == absent)
		},
	}
}

// splitRecord has the percentage of version 1 as its value.
func splitRecord() *record {
	path := "/edsservice/" + splitService + "/split?"
	return &record{
		name: "the split of " + splitService,
		request: func(percent string) request {
			if percent == absent {
				return request{method: http.MethodDelete, path: path}
			}
			share, _ := strconv.ParseFloat(percent, 64)
			split := client.Split{Tag: "version", Shares: map[string]float64{"0": 100 - share, "1": share}, Overflow: true}
			return request{method: http.MethodPut, path: path + "ahead=true", body: split}
		},
		read: func(o client.Override) (string, bool) {
			if o.Split == nil {
				return "", false
			}
			return fmt.Sprint(o.Split.Shares["1"]), true
		},
		isApplied: func(e *envoy, percent string) bool {
			weights := make(map[string]float64)
			for addr, weight := range e.clusters[splitService] {
				weights[versionAt(addr)] += float64(weight)
			}
			// Without a split, penalties can change the weights. With an empty group, its share overflows.
			if percent == absent || weights["0"] == 0 || weights["1"] == 0 {
				return true
			}
			share, _ := strconv.ParseFloat(percent, 64)
			return math.Abs(100*weights["1"]/(weights["0"]+weights["1"])-share) < 1
		},
	}
}

// drainRecord returns the override for an address, whose value is drained or absent.
func (w *world) drainRecord(t target) *record {
	if r := w.operator.drains[t]; r != nil {
		return r
	}
	path := fmt.Sprintf("/edsservice/%s/hosts/%s?", t.service, t.addr)
	w.operator.drains[t] = w.operator.add(&record{
		name: fmt.Sprint("the override of ", t),
		request: func(value string) request {
			if value == absent {
				return request{method: http.MethodDelete, path: path}
			}
			return request{method: http.MethodPatch, path: path, body: object{"state": drained}}
		},
		read: func(o client.Override) (string, bool) {
			return string(o.State), o.Service == t.service && o.Host == t.addr.String()
		},
		// Whether an Envoy has an endpoint that is not drained also depends on the endpoint's health.
		isApplied: func(e *envoy, value string) bool { return value == absent || !e.routesTo(t.service, t.addr) },
	})
	return w.operator.drains[t]
}

// mayBeKeptOut reports whether any server may have an override that keeps an application out of service.
func (w *world) mayBeKeptOut(a *app) bool {
	for value, c := range w.operator.canaries {
		if a.service == splitService && w.operator.split.mayBe(value) && c.mayKeepOut(a) {
			return true
		}
	}
	if pin := w.operator.pin; pin != nil && a.service == pinnedService {
		pinsAnother := func(name string) bool { return name != absent && name != a.fullName() }
		if pinsAnother(pin.settled) || slices.ContainsFunc(pin.possible, pinsAnother) {
			return true
		}
	}
	return slices.ContainsFunc(w.drainsOf(a), func(r *record) bool { return r.mayBe(drained) })
}

// staysDrained reports whether an application is certain to have been drained throughout this round.
func (w *world) staysDrained(a *app) bool {
	return slices.ContainsFunc(w.drainsOf(a), func(r *record) bool { return !r.mayBe(absent) })
}

// setRecord writes a record at most once per round, because the order of two writes is undefined if the first got no
// answer.
func (w *world) setRecord(r *record, value string, waits bool) {
	if r.isWritten || r.settled == value {
		return
	}
	r.isWritten = true
	r.possible = append(r.possible, value)
	var waited client.Waited
	req := r.request(value)
	if waits {
		req.path += "&wait=acked&timeout=" + waitTimeout.String()
		req.into = &waited
	}
	w.tracef("the operator sets %s to %s", r.name, value)
	sentAt := time.Now()
	s, err := w.operate(req)
	w.tracef("%s answers for %s: %s %+v", s.machine.name, r.name, outcome(err), waited)
	if err != nil {
		return
	}
	w.count("overrides that were acknowledged")
	r.write = w.newWrite(s, false)
	if !w.round.hasLostDiskSince(sentAt) {
		r.possible = []string{value}
	}
	if waited.Acked && !waited.ConnectedOnly {
		w.waitWasConfirmed(r, value)
	}
}

// operate sends the operator's request to a random server. Like the rollcall command, it tries another only if it
// cannot connect.
func (w *world) operate(r request) (last *server, err error) {
	command := w.newProcess(w.operator.machine, "rollcall")
	defer command.kill()
	for _, i := range w.operator.machine.dice.Perm(len(w.servers)) {
		r.server = w.servers[i]
		err = w.call(command, r)
		if op, ok := errors.AsType[*net.OpError](err); !ok || op.Op != "dial" {
			break
		}
	}
	return r.server, err
}

// ask reads from one server.
func (w *world) ask(s *server, path string, into any) error {
	command := w.newProcess(w.operator.machine, "rollcall")
	defer command.kill()
	return w.call(command, request{server: s, method: http.MethodGet, path: path, into: into})
}
