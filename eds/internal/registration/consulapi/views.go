package consulapi

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"

	"github.com/rollcall-fleet/rollcall/eds/internal/consul"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
)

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

// serviceHealth is a response of /v1/agent/health/service.
type serviceHealth struct {
	AggregatedStatus string          `json:"AggregatedStatus"`
	Service          *service        `json:"Service"`
	Checks           []checkResponse `json:"Checks"`
}

// Describe implements consul.Agent.
func (a *Agent) Describe(ep *registry.Endpoint) *consul.Definition {
	_, _, rec, ok := a.recordAt(ep.Key())
	if !ok {
		return nil
	}
	s := rec.Service
	definition := &consul.Definition{
		ID:              s.ID,
		Tags:            s.Tags,
		Meta:            s.Meta,
		TaggedAddresses: s.TaggedAddresses,
		Ports:           s.Ports,
		PassingWeight:   s.Weights.Passing,
		WarningWeight:   s.Weights.Warning,
	}
	for _, c := range rec.checkResponses(ep) {
		definition.Checks = append(definition.Checks, consul.CheckResult{
			ID: c.CheckID, Name: c.Name, Type: c.Type, Notes: c.Notes, Status: c.Status, Output: c.Output,
		})
	}
	return definition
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
		for _, c := range rec.checkResponses(ep) {
			response[c.CheckID] = c
		}
	})
	return response, err
}

// healthResponse is a response whose HTTP status also reports the health, so that load balancers can use it as a check.
type healthResponse struct {
	found  bool
	status string
	body   any
}

// ServeHTTP implements http.Handler.
func (h healthResponse) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	code := http.StatusOK
	switch {
	case !h.found:
		code = http.StatusNotFound
	case h.status == warning:
		code = http.StatusTooManyRequests
	case h.status != passing:
		code = http.StatusServiceUnavailable
	}
	if r.URL.Query().Get("format") != "text" && r.Header.Get("Accept") != "text/plain" {
		writeJSON(w, code, h.body)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(code)
	_, _ = io.WriteString(w, h.status)
}

// healthByName returns the health of the services with a given name on the caller's machine.
func (a *Agent) healthByName(r *http.Request) (any, error) {
	name := r.PathValue("name")
	if name == "" {
		return nil, invalid("Missing service name")
	}
	list, worst, err := a.healthOf(r, func(s service) bool { return s.Service == name })
	return healthResponse{found: len(list) > 0, status: worst, body: list}, err
}

func (a *Agent) healthByID(r *http.Request) (any, error) {
	list, worst, err := a.healthOf(r, func(s service) bool { return s.ID == r.PathValue("id") })
	if len(list) == 0 {
		return healthResponse{status: worst, body: serviceHealth{AggregatedStatus: worst}}, err
	}
	return healthResponse{found: true, status: worst, body: list[0]}, err
}

// healthOf returns the matching services on the caller's machine, and their worst status. If there are none, that is
// critical.
func (a *Agent) healthOf(r *http.Request, matches func(service) bool) (list []serviceHealth, worst string, err error) {
	list = []serviceHealth{}
	worst = passing
	err = a.forEachService(r, func(rec record, ep *registry.Endpoint) {
		if !matches(rec.Service) {
			return
		}
		health := serviceHealth{AggregatedStatus: passing, Service: &rec.Service, Checks: rec.checkResponses(ep)}
		for _, c := range health.Checks {
			health.AggregatedStatus = worseOf(health.AggregatedStatus, c.Status)
		}
		if ep != nil && isUnreachable(ep) { // A service without checks can fail too.
			health.AggregatedStatus = critical
		}
		if rec.Maintenance != nil {
			health.AggregatedStatus = maintenance
		}
		list = append(list, health)
		worst = worseOf(worst, health.AggregatedStatus)
	})
	if len(list) == 0 {
		worst = critical
	}
	return list, worst, err
}

// maintenance is the aggregated status of a service in maintenance mode. No single check has it.
const maintenance = "maintenance"

func worseOf(a, b string) string {
	order := []string{passing, warning, critical, maintenance}
	return order[max(slices.Index(order, a), slices.Index(order, b), 0)]
}

// checkResponses returns the checks of r, including the one that stands for maintenance mode. ep is nil if the registry
// does not know the endpoint yet.
func (r *record) checkResponses(ep *registry.Endpoint) []checkResponse {
	list := []checkResponse{}
	for _, c := range r.Checks {
		v := checkResponse{
			CheckID:  c.ID,
			Name:     c.Name,
			Status:   c.Status,
			Notes:    c.Notes,
			Output:   c.Output,
			Type:     c.Type,
			Interval: c.Interval.String(),
			Timeout:  c.Timeout.String(),
		}
		// A check that cannot connect leaves the decision to the prober.
		cannotConnect := c.isProbed() && ep != nil && isUnreachable(ep)
		if c.isLegacy() || cannotConnect {
			v.Status, v.Output = probeStatus(ep)
		}
		list = append(list, v)
	}
	if r.Maintenance != nil {
		list = append(list, checkResponse{
			CheckID: "_service_maintenance:" + r.Service.ID,
			Name:    "Service Maintenance Mode",
			Status:  critical,
			Notes:   *r.Maintenance,
			Type:    "maintenance",
		})
	}
	for i := range list {
		list[i].ServiceID = r.Service.ID
		list[i].ServiceName = r.Service.Service
		list[i].ServiceTags = r.Service.Tags
		if ep != nil {
			list[i].Node = ep.Addr.Addr().String()
		}
	}
	return list
}

// isUnreachable reports whether an endpoint is out of service because the prober cannot connect to it.
func isUnreachable(ep *registry.Endpoint) bool {
	switch ep.State {
	case registry.StateDead, registry.StateRefusing, registry.StateSilent:
		return !ep.Served
	default:
		return false
	}
}

// probeStatus translates an endpoint's health, as the EDS server sees it, to a Consul status and output.
func probeStatus(ep *registry.Endpoint) (status, output string) {
	switch {
	case ep == nil:
		return critical, ""
	case ep.State == registry.StateHealthy:
		return passing, ""
	case ep.State == registry.StateDead && !ep.Addr.Addr().IsLoopback():
		return critical, fmt.Sprintf("its endpoint is %s: the application must listen on %s, not only on 127.0.0.1",
			ep.State, ep.Addr)
	default:
		return critical, fmt.Sprintf("its endpoint is %s", ep.State)
	}
}

// forEachService calls f for each service on the caller's machine. The endpoint is nil if the registry does not know it
// yet. A filter is rejected, because a script that deregisters the matches would otherwise remove every service.
func (a *Agent) forEachService(r *http.Request, f func(record, *registry.Endpoint)) error {
	if err := rejectFilter(r); err != nil {
		return err
	}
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
		f(rec, endpointOf(snap, rec.Service.Service, probe.Key{ID: reg.ID, Addr: reg.Addr}))
	}
	return nil
}

func rejectFilter(r *http.Request) error {
	// URL.Query would silently drop a filter that is not escaped correctly.
	params, err := url.ParseQuery(r.URL.RawQuery)
	switch {
	case err != nil:
		return invalid("the query cannot be read: %v", err)
	case slices.ContainsFunc(params["filter"], func(filter string) bool { return filter != "" }):
		return invalid("filter is not supported: remove the parameter, and filter the response instead")
	}
	return nil
}
