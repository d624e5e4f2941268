package consulapi

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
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
// reports the status of a TTL check itself, and must do so within the TTL. HTTP and TCP checks are probed, here by the
// EDS servers.
func (a *Agent) registerCheck(r *http.Request) (any, error) {
	var d checkDefinition
	if err := readBody(r, &d); err != nil {
		return nil, err
	}
	if d.Name == "" {
		return nil, problem.Errorf(http.StatusBadRequest, "Missing check name")
	}
	if d.ServiceID == "" {
		return nil, problem.Errorf(http.StatusBadRequest,
			"ServiceID is missing: a check of a whole machine is not supported, register it for each service")
	}
	chk, err := d.toCheck(d.Name, d.Name)
	if err != nil {
		return nil, err
	}
	machine, err := a.callerAddr(r)
	if err != nil {
		return nil, err
	}
	errNotFound := problem.Errorf(http.StatusNotFound, "ServiceID %.200q does not exist", d.ServiceID)
	return nil, a.updateDurably(r, machine, serviceLeaseName(machine, d.ServiceID), errNotFound, func(rec *record) error {
		if i := rec.checkIndex(chk.ID); i >= 0 {
			chk.Status, chk.Output = rec.Checks[i].Status, rec.Checks[i].Output
			rec.Checks[i] = chk
		} else {
			rec.Checks = append(rec.Checks, chk)
		}
		return nil
	})
}

func (a *Agent) deregisterCheck(r *http.Request) (any, error) {
	id := r.PathValue("id")
	machine, err := a.callerAddr(r)
	if err != nil {
		return nil, err
	}
	return nil, a.updateDurably(r, machine, checkLeaseName(machine, id), unknownCheck(id), func(rec *record) error {
		rec.Checks = slices.DeleteFunc(rec.Checks, func(c check) bool { return c.ID == id })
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
	if !slices.Contains(statuses, body.Status) {
		return nil, problem.Errorf(http.StatusBadRequest, "Invalid check status: '%.60s'", body.Status)
	}
	return nil, a.setCheckStatus(r, body.Status, body.Output)
}

// setCheckStatus updates a TTL check, which also renews the registration. The output is stored only when the status
// changes, because every change is replicated to all EDS servers.
func (a *Agent) setCheckStatus(r *http.Request, status, output string) error {
	id := r.PathValue("id")
	machine, err := a.callerAddr(r)
	if err != nil {
		return err
	}
	_, err = a.update(r, machine, checkLeaseName(machine, id), unknownCheck(id), func(rec *record) error {
		i := rec.checkIndex(id)
		if i < 0 {
			return unknownCheck(id)
		}
		c := &rec.Checks[i]
		if c.isProbed() {
			return problem.Errorf(http.StatusInternalServerError, "CheckID %.200q does not have associated TTL", id)
		}
		if c.Status != status {
			c.Status, c.Output = status, sanitize.Clip(output, maxOutputBytes)
		}
		return nil
	})
	return err
}

// checkIndex returns the index of the check with the given ID, or -1.
func (r *record) checkIndex(id string) int {
	return slices.IndexFunc(r.Checks, func(c check) bool { return c.ID == id })
}

// checkResponse is a check in the format of Consul's responses.
type checkResponse struct {
	Node        string   `json:"Node"`
	CheckID     string   `json:"CheckID"`
	Name        string   `json:"Name"`
	Status      string   `json:"Status"`
	Notes       string   `json:"Notes"`
	Output      string   `json:"Output"`
	ServiceID   string   `json:"ServiceID"`
	ServiceName string   `json:"ServiceName"`
	ServiceTags []string `json:"ServiceTags"`
	Type        string   `json:"Type"`
	Interval    string   `json:"Interval"`
	Timeout     string   `json:"Timeout"`
	Definition  struct{} `json:"Definition"`
	CreateIndex uint64   `json:"CreateIndex"`
	ModifyIndex uint64   `json:"ModifyIndex"`
}

// listServices returns the services that are registered on the caller's machine.
func (a *Agent) listServices(r *http.Request) (any, error) {
	response := make(map[string]service)
	err := a.forEachService(r, func(rec record, _ *registry.Endpoint) { response[rec.Service.ID] = rec.Service })
	return response, err
}

func (a *Agent) getService(r *http.Request) (any, error) {
	id := r.PathValue("id")
	machine, err := a.callerAddr(r)
	if err != nil {
		return nil, err
	}
	prev, _, known := a.opts.Store.Find(serviceLeaseName(machine, id))
	if !known {
		return nil, problem.Errorf(http.StatusNotFound, "unknown service ID: %.200s", id)
	}
	rec, err := recordOf(prev)
	return rec.Service, err
}

// listChecks returns the checks of the services on the caller's machine.
func (a *Agent) listChecks(r *http.Request) (any, error) {
	response := make(map[string]checkResponse)
	err := a.forEachService(r, func(rec record, ep *registry.Endpoint) {
		node := ""
		if ep != nil {
			node = ep.Addr.Addr().String()
		}
		for _, c := range rec.Checks {
			v := checkResponse{
				Node:     node,
				CheckID:  c.ID,
				Name:     c.Name,
				Status:   c.Status,
				Notes:    c.Notes,
				Output:   c.Output,
				Type:     c.Type,
				Interval: c.Interval.String(),
				Timeout:  c.Timeout.String(),
			}
			if c.isProbed() {
				v.Status, v.Output = probeStatus(ep)
			}
			response[c.ID] = rec.withService(v)
		}
		if rec.Maintenance != nil {
			id := "_service_maintenance:" + rec.Service.ID
			response[id] = rec.withService(checkResponse{
				Node:    node,
				CheckID: id,
				Name:    "Service Maintenance Mode",
				Status:  critical,
				Notes:   *rec.Maintenance,
				Type:    "maintenance",
			})
		}
	})
	return response, err
}

func (r *record) withService(v checkResponse) checkResponse {
	v.ServiceID, v.ServiceName, v.ServiceTags = r.Service.ID, r.Service.Service, r.Service.Tags
	return v
}

// probeStatus translates an endpoint's health, as the EDS server sees it, to a Consul status and output.
func probeStatus(ep *registry.Endpoint) (status, output string) {
	switch {
	case ep == nil:
		return critical, ""
	case ep.State == registry.StateHealthy:
		return passing, ""
	case ep.State == registry.StateDead && !ep.Addr.Addr().IsLoopback():
		return critical, fmt.Sprintf("its endpoint is %s: a program has to listen at %s, not at 127.0.0.1 alone",
			ep.State, ep.Addr)
	default:
		return critical, fmt.Sprintf("its endpoint is %s", ep.State)
	}
}

// forEachService calls f for each service on the caller's machine. The endpoint is nil if the registry does not know it
// yet.
func (a *Agent) forEachService(r *http.Request, f func(record, *registry.Endpoint)) error {
	machine, err := a.callerAddr(r)
	if err != nil {
		return err
	}
	snap := a.opts.Snapshot()
	for _, reg := range a.opts.Store.List(serviceLeaseName(machine, "")) {
		rec, err := recordOf(reg)
		if err != nil {
			return err
		}
		f(rec, endpointOf(snap, rec.Service.Service, reg))
	}
	return nil
}
