package consul

import (
	"cmp"
	"net"
	"net/http"
	"slices"
	"strconv"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// apiError is an error response. Its text matters, because Consul clients recognize errors by their text.
type apiError struct {
	status int
	text   string
}

var (
	errNoLeader          = &apiError{http.StatusInternalServerError, "No cluster leader"} // Readers keep their current list.
	errDenied            = &apiError{http.StatusForbidden, "Permission denied"}
	errNoService         = &apiError{http.StatusBadRequest, "Missing service name"}
	errTooManyBlocking   = &apiError{http.StatusTooManyRequests, "Too many blocking queries: see --max-blocking"}
	errTooManyTagQueries = &apiError{http.StatusTooManyRequests, "Too many queries with tag filters are waiting"}
)

// routes returns the handler for the supported Consul paths.
func (s *Server) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/agent/self", s.handleSelf)
	mux.HandleFunc("GET /v1/status/leader", s.handleLeader)
	mux.HandleFunc("GET /v1/catalog/services", s.listHandler(listKey{kind: namesList}, s.renderServiceNames))
	for _, state := range []string{"any", passing, "warning", critical} {
		mux.HandleFunc("GET /v1/health/state/"+state, s.listHandler(listKey{kind: checksList}, s.renderChecks(state)))
	}
	mux.HandleFunc("GET /v1/catalog/service/{service...}", s.serviceHandler(s.renderCatalog))
	mux.HandleFunc("GET /v1/health/service/{service...}", s.serviceHandler(s.renderHealth))
	mux.HandleFunc("GET /v1/kv/{key...}", s.handleKV)
	mux.Handle("/v1/agent/", s.opts.Agent)
	for path, what := range map[string]string{
		"/v1/kv/": "writing keys", "/v1/session/": "sessions",
		"/v1/connect/": "intentions and certificates", "/v1/event/": "events",
		"/v1/query": "prepared queries", "/v1/query/": "prepared queries", "/v1/txn": "transactions",
	} {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "not supported: "+what, http.StatusBadRequest)
		})
	}
	return mux
}

// renderFunc builds the JSON response to a query from a Snapshot.
type renderFunc func(snap *registry.Snapshot, q query, e listVersion) []byte

// serviceHandler is like listHandler, for the service in the request's path.
func (s *Server) serviceHandler(render renderFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		s.listHandler(listKey{service: r.PathValue("service")}, render)(w, r)
	}
}

// listHandler returns the handler for queries of one list, such as a service's endpoints or the names of all services.
// Each version of a list has a number, which Consul calls its index. The reader (the tool that sends the query) passes
// the index of its previous response. If that index is still current, the handler blocks until the list changes.
// Otherwise it responds immediately.
func (s *Server) listHandler(key listKey, render renderFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		q, err := parseQuery(r.URL.RawQuery, s.opts.Datacenter)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		snap, version, apiErr := s.awaitVersion(w, r, key, q)
		var answer *payload
		if apiErr == nil {
			answer, apiErr = s.buildResponse(r, q, version, func() []byte { return render(snap, q, version) })
		}
		if apiErr != nil {
			http.Error(w, apiErr.text, apiErr.status)
			return
		}
		setIndex(w, version.index)
		answer.write(w)
	}
}

func setIndex(w http.ResponseWriter, index uint64) {
	h := w.Header()
	h.Set("X-Consul-Index", strconv.FormatUint(index, 10))
	h.Set("X-Consul-KnownLeader", "true")
	h.Set("X-Consul-LastContact", "0")
}

// handleKV responds as Consul does for a missing key, because rollcall has no key-value store. It sends an index and
// supports blocking queries, so that a tool carries on without the key. For example, a template with an optional key is
// still rendered.
func (s *Server) handleKV(w http.ResponseWriter, r *http.Request) {
	const index = 1 // The set of keys never changes.
	q, err := parseQuery(r.URL.RawQuery, s.opts.Datacenter)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if q.index == index {
		if apiErr := s.block(w, r, q, listVersion{}); apiErr != nil {
			http.Error(w, apiErr.text, apiErr.status)
			return
		}
	}
	setIndex(w, index)
	w.WriteHeader(http.StatusNotFound)
}

// buildResponse returns the response to a query. Responses without a tag filter are shared between readers. There are
// too many combinations of tags to share, so those responses are built for each reader. That is expensive for a large
// service, so a fair semaphore keeps the readers at one IP address from starving the others.
func (s *Server) buildResponse(
	r *http.Request,
	q query,
	version listVersion,
	render func() []byte,
) (*payload, *apiError) {
	acceptsGzip := middleware.AcceptsGzip(r.Header)
	if len(q.tags) == 0 {
		return version.responses.get(r.Pattern+strconv.FormatBool(q.passing), acceptsGzip, render), nil
	}
	party := fleet.PartyOf(r.RemoteAddr)
	if err := s.renderSlots.Acquire(r.Context(), party, 1); err != nil {
		s.opts.Refused(middleware.RefusedRate)
		return nil, errTooManyTagQueries
	}
	defer s.renderSlots.Release(party, 1)
	return encode(render(), acceptsGzip), nil
}

// awaitVersion returns the version of the list that answers a query, blocking first if the reader already has the
// current one.
func (s *Server) awaitVersion(
	w http.ResponseWriter,
	r *http.Request,
	key listKey,
	q query,
) (*registry.Snapshot, listVersion, *apiError) {
	snap, version := s.versions.lookup(key)
	switch err := fleet.CheckService(key.service); {
	// The path is for one service, but its name is empty.
	case key == listKey{}:
		return nil, version, errNoService
	case key.kind == 0 && err != nil:
		return nil, version, &apiError{http.StatusBadRequest, err.Error()}
	case !snap.Settled, !s.opts.Snapshot().Ready(): // An empty list would cause an outage.
		return nil, version, errNoLeader
	}
	reader := s.readers.recordQuery(r, cmp.Or(version.service, key.service), q)
	if q.blocksDrains {
		s.opts.OnAck()
	}
	// The reader already has this version, so wait for the next one.
	if q.index == version.index {
		reader.addBlocking(1)
		apiErr := s.block(w, r, q, version)
		reader.addBlocking(-1)
		if apiErr != nil {
			reader.stopAcking()
			return nil, version, apiErr
		}
		snap, version = s.versions.lookup(key)
	}
	reader.recordSent(version.index)
	return snap, version, nil
}

// renderServiceNames lists all services with the tags of their endpoints. A service without endpoints is listed for as
// long as the registry knows it, so that readers keep its name.
func (s *Server) renderServiceNames(snap *registry.Snapshot, _ query, _ listVersion) []byte {
	names := make(map[string][]string, len(snap.Services))
	for _, svc := range snap.Services {
		names[svc.Name] = serviceTags(svc)
	}
	return marshal(names, len(names))
}

func (s *Server) newConverter(index uint64) converter {
	return converter{datacenter: s.opts.Datacenter, indexes: indexes{index, index}, serviceID: s.opts.Agent.ServiceID}
}

func (s *Server) renderHealth(snap *registry.Snapshot, q query, version listVersion) []byte {
	svc, _ := snap.Find(version.service)
	list := convertAll(svc.Name, selectEndpoints(svc, q), s.newConverter(version.index).toHealthEntry)
	return marshal(list, len(list))
}

// renderCatalog lists only the endpoints that are in service, because this format has no checks by which readers could
// filter out the others.
func (s *Server) renderCatalog(snap *registry.Snapshot, q query, version listVersion) []byte {
	svc, _ := snap.Find(version.service)
	q.passing = true
	list := convertAll(svc.Name, selectEndpoints(svc, q), s.newConverter(version.index).toCatalogEntry)
	return marshal(list, len(list))
}

// renderChecks returns a renderFunc that lists the checks of all endpoints in the given state, which may be "any".
func (s *Server) renderChecks(state string) renderFunc {
	return func(snap *registry.Snapshot, _ query, version listVersion) []byte {
		list := []check{}
		for _, svc := range snap.Services {
			matching := slices.DeleteFunc(visibleEndpoints(svc), func(e *registry.Endpoint) bool {
				return state != "any" && state != statusOf(e)
			})
			list = append(list, convertAll(svc.Name, matching, s.newConverter(version.index).toCheck)...)
		}
		return marshal(list, len(list))
	}
}

// handleSelf tells clients the datacenter and address of what they take for their Consul agent.
func (s *Server) handleSelf(w http.ResponseWriter, _ *http.Request) {
	host, _, _ := net.SplitHostPort(s.opts.Address) // This is a listener's address, so it is valid.
	encode(marshal(map[string]any{
		"Config": map[string]any{
			"Datacenter": s.opts.Datacenter,
			"NodeName":   s.opts.Name,
			"NodeID":     s.opts.Name,
			"Server":     true,
			"Version":    s.opts.Version,
		},
		"Member": map[string]any{"Name": s.opts.Name, "Addr": host, "Tags": emptyObject, "Status": serfAlive},
	}, 1), false).write(w)
}

// serfAlive is Serf's status code for a live member.
const serfAlive = 1

// handleLeader reports this server as the leader once it is ready.
func (s *Server) handleLeader(w http.ResponseWriter, _ *http.Request) {
	address := ""
	if s.opts.Snapshot().Ready() {
		address = s.opts.Address
	}
	encode(marshal(address, 1), false).write(w)
}
