package consulapi

import (
	"cmp"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// maxOutputBytes limits the stored output of a check.
const maxOutputBytes = 200

func unknownCheck(id string) error {
	return problem.Errorf(http.StatusNotFound,
		"Unknown check ID %.200q. Ensure that the check ID is passed, not the check name.", id)
}

// registerCheck adds a check to a service, or replaces its definition. Consul has two kinds of checks. The application
// reports the status of a TTL check itself, and must do so within the TTL. HTTP, TCP and gRPC checks are probed, here by
// the EDS servers.
func (a *Agent) registerCheck(r *http.Request) (any, error) {
	machine, err := a.callerAddr(r)
	if err != nil {
		return nil, err
	}
	var d checkDefinition
	var partial struct{ ServiceID string }
	err = readBody(r, &d, &partial)
	if err == nil {
		err = a.addCheck(r, machine, d)
	}
	// A check without a known service is not a rejected registration of any service.
	if _, member, known := a.opts.Store.Find(serviceLeaseName(machine, cmp.Or(d.ServiceID, partial.ServiceID))); known {
		a.recordOutcome(member.Service, machine, err)
	}
	return nil, err
}

func (a *Agent) addCheck(r *http.Request, machine netip.Addr, d checkDefinition) error {
	if d.Name == "" {
		return invalid("Missing check name")
	}
	if d.ServiceID == "" {
		return invalid("ServiceID is missing: a check of a whole machine is not supported, register it for each service")
	}
	chk, err := d.toCheck(d.Name, d.Name)
	if err != nil {
		return err
	}
	chk.Separate = true
	errNotFound := problem.Errorf(http.StatusNotFound, "ServiceID %.200q does not exist", d.ServiceID)
	return a.updateDurably(r, machine, serviceLeaseName(machine, d.ServiceID), errNotFound, func(e *edit) error {
		if err := a.authorizeChecks(r, e.prev.Addr, []check{chk}); err != nil {
			return err
		}
		markLoopbackChecks(r, machine, e.prev.Addr, []check{chk})
		if i := e.checkIndex(chk.ID); i >= 0 {
			a.expireOverdue(machine, e.prev, e.Checks[i:i+1])
			chk.inheritStatus(e.Checks[i])
			e.Checks[i] = chk
		} else {
			e.Checks = append(e.Checks, chk)
		}
		e.renewed = []check{chk}
		e.stated = append(e.stated, partChecks)
		return nil
	})
}

func (a *Agent) deregisterCheck(r *http.Request) (any, error) {
	id := r.PathValue("id")
	machine, err := a.callerAddr(r)
	if err != nil {
		return nil, err
	}
	return nil, a.updateDurably(r, machine, checkLeaseName(machine, id), unknownCheck(id), func(e *edit) error {
		e.Checks = slices.DeleteFunc(e.Checks, func(c check) bool { return c.ID == id })
		e.stated = append(e.stated, partChecks)
		return nil
	})
}

// statusHandler returns the handler that sets a TTL check to the given status.
func (a *Agent) statusHandler(status string) handler {
	return func(r *http.Request) (any, error) { return nil, a.setCheckStatus(r, status, r.URL.Query().Get("note")) }
}

func (a *Agent) updateCheck(r *http.Request) (any, error) {
	var body struct {
		Status string `json:"Status"`
		Output string `json:"Output"`
	}
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	status := strings.ToLower(body.Status)
	if !slices.Contains(statuses, status) {
		return nil, problem.Errorf(http.StatusBadRequest, "Invalid check status: '%.60s'", body.Status)
	}
	return nil, a.setCheckStatus(r, status, body.Output)
}

// setCheckStatus updates a TTL check, which also renews the registration. The output is stored only when the status
// changes, because every change is replicated to all EDS servers.
func (a *Agent) setCheckStatus(r *http.Request, status, output string) error {
	id := r.PathValue("id")
	machine, err := a.callerAddr(r)
	if err != nil {
		return err
	}
	_, err = a.update(r, machine, checkLeaseName(machine, id), unknownCheck(id), func(e *edit) error {
		i := e.checkIndex(id)
		if i < 0 {
			return unknownCheck(id)
		}
		c := &e.Checks[i]
		if c.isProbed() {
			return problem.Errorf(http.StatusInternalServerError, "CheckID %.200q does not have associated TTL", id)
		}
		if c.Status != status {
			c.Status = status
			c.Output = sanitize.Clip(output, maxOutputBytes)
		}
		e.renewed = []check{*c}
		e.stated = append(e.stated, statusPart(id))
		return nil
	})
	return err
}

// checkIndex returns the index of the check with the given ID, or -1.
func (r *record) checkIndex(id string) int {
	return slices.IndexFunc(r.Checks, func(c check) bool { return c.ID == id })
}
