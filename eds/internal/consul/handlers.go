package consul

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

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
	s.addStateRoutes(mux)
	mux.HandleFunc("GET /v1/health/checks/{service...}", s.serviceHandler(s.renderServiceChecks))
	mux.HandleFunc("GET /v1/health/node/{node...}", s.handleNodeChecks)
	mux.HandleFunc("GET /v1/catalog/nodes", s.listHandler(listKey{kind: checksList}, s.renderNodes))
	mux.HandleFunc("GET /v1/catalog/datacenters", s.handleDatacenters)
	mux.HandleFunc("GET /v1/status/peers", s.handlePeers)
	mux.HandleFunc("GET /v1/catalog/service/{service...}", s.serviceHandler(s.renderCatalog))
	mux.HandleFunc("GET /v1/health/service/{service...}", s.serviceHandler(s.renderHealth))
	mux.HandleFunc("GET /v1/kv/{key...}", s.handleKV)
	mux.Handle("/v1/agent/", s.opts.Agent)
	mux.HandleFunc("/v1/", Unsupported)
	for path, what := range map[string]string{
		"/v1/kv/": "writing keys", "/v1/session/": "sessions",
		"/v1/connect/": "intentions and certificates", "/v1/event/": "events",
		"/v1/query": "prepared queries", "/v1/query/": "prepared queries", "/v1/txn": "transactions",
	} {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "not supported: "+what, http.StatusBadRequest)
		})
	}
	return rejectWritesToLookups(mux)
}

// rejectWritesToLookups responds with 405 if mux has the request's path only for GET. mux would pass such a request to
// the pattern for unsupported routes. Keys are the exception, because Consul does let clients write them.
func rejectWritesToLookups(mux *http.ServeMux) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
		if !isRead && !strings.HasPrefix(r.URL.Path, "/v1/kv/") {
			asGet := *r
			asGet.Method = http.MethodGet
			if _, pattern := mux.Handler(&asGet); strings.HasPrefix(pattern, "GET ") {
				w.Header().Set("Allow", "GET, HEAD")
				http.Error(w, fmt.Sprintf("method %.20s not allowed", r.Method), http.StatusMethodNotAllowed)
				return
			}
		}
		mux.ServeHTTP(w, r)
	})
}

// addStateRoutes adds the lists of checks by state, whose names are not case-sensitive. Each state has its own pattern,
// because responses are cached by pattern.
func (s *Server) addStateRoutes(mux *http.ServeMux) {
	const prefix = "/v1/health/state/"
	states := []string{"any", passing, warning, critical}
	for _, state := range states {
		mux.HandleFunc("GET "+prefix+state, s.listHandler(listKey{kind: checksList}, s.renderState(state)))
	}
	mux.HandleFunc("GET "+prefix+"{state}", func(w http.ResponseWriter, r *http.Request) {
		state := strings.ToLower(r.PathValue("state"))
		if !slices.Contains(states, state) {
			Unsupported(w, r)
			return
		}
		r = r.Clone(r.Context())
		r.URL.Path, r.URL.RawPath = prefix+state, ""
		mux.ServeHTTP(w, r)
	})
}

// Unsupported responds to a request for a route of Consul's API that rollcall does not implement. The status is not 404,
// because clients take that to mean that the object does not exist.
func Unsupported(w http.ResponseWriter, r *http.Request) {
	http.Error(w, fmt.Sprintf("not supported: %.20s %.200q is not among the routes of Consul's API that rollcall "+
		"implements", r.Method, r.URL.Path), http.StatusBadRequest)
}

// handleNodeChecks lists the checks of the endpoints at one IP address.
func (s *Server) handleNodeChecks(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("node")
	if name == "" {
		http.Error(w, "Missing node name", http.StatusBadRequest)
		return
	}
	s.listHandler(listKey{kind: checksList}, s.renderNodeChecks(name))(w, r)
}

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
		version, apiErr := s.awaitVersion(w, r, key, q)
		var answer *payload
		if apiErr == nil {
			answer, apiErr = s.buildResponse(r, q, version, func() []byte { return render(q, version) })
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
		// The zero listVersion is never superseded, so this blocks for the query's whole wait time.
		if apiErr := s.block(w, r, q, listVersion{}); apiErr != nil {
			http.Error(w, apiErr.text, apiErr.status)
			return
		}
	}
	setIndex(w, index)
	w.WriteHeader(http.StatusNotFound)
}

// buildResponse returns the response to a query. Responses without a filter by tag or node are shared between readers.
// There are too many such filters to share, so those responses are built for each reader. That is expensive for a large
// service, so a fair semaphore keeps the readers at one IP address from starving the others.
func (s *Server) buildResponse(
	r *http.Request,
	q query,
	version listVersion,
	render func() []byte,
) (*payload, *apiError) {
	acceptsGzip := middleware.AcceptsGzip(r.Header)
	if len(q.tags) == 0 && r.PathValue("node") == "" {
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
) (listVersion, *apiError) {
	snap, version := s.versions.lookup(key)
	switch err := fleet.CheckService(key.service); {
	// The path is for one service, but its name is empty.
	case key == listKey{}:
		return version, errNoService
	case key.kind == 0 && err != nil:
		return version, &apiError{http.StatusBadRequest, err.Error()}
	// An empty or outdated list would cause an outage. snap is the last Snapshot that could be served, or an empty one
	// if there was none, so only the latest Snapshot shows a pause.
	case !snap.Knowledge.MayServe(), !s.opts.Snapshot().Knowledge.MayServe():
		return version, errNoLeader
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
			return version, apiErr
		}
		_, version = s.versions.lookup(key)
	}
	reader.recordSent(version.index)
	return version, nil
}

// consulVersion is the oldest version with which Nomad places a job that has a Consul service. A later version would
// invite clients to use more of Consul's API.
const consulVersion = "1.8.0"

// handleSelf tells clients the datacenter and address of what they take for their Consul agent.
func (s *Server) handleSelf(w http.ResponseWriter, _ *http.Request) {
	host, _, _ := net.SplitHostPort(s.opts.Address) // This is a listener's address, so it is valid.
	encode(marshal(map[string]any{
		"Config": map[string]any{
			"Datacenter": s.opts.Datacenter,
			"NodeName":   s.opts.Name,
			"NodeID":     s.opts.Name,
			"Server":     true,
			"Version":    consulVersion,
			"Revision":   "rollcall " + s.opts.Version,
		},
		"Member": map[string]any{"Name": s.opts.Name, "Addr": host, "Tags": emptyObject, "Status": serfAlive},
	}, 1), false).write(w)
}

// serfAlive is Serf's status code for a live member.
const serfAlive = 1

// handleLeader reports this server as the leader once it is ready.
func (s *Server) handleLeader(w http.ResponseWriter, _ *http.Request) {
	address := ""
	if s.opts.Snapshot().Knowledge.MayServe() {
		address = s.opts.Address
	}
	encode(marshal(address, 1), false).write(w)
}

// handlePeers lists the EDS servers, which stand in for Consul's Raft peers.
func (s *Server) handlePeers(w http.ResponseWriter, _ *http.Request) {
	peers := []string{s.opts.Address}
	if s.opts.Peers != nil {
		peers = slices.Concat(peers, s.opts.Peers())
	}
	encode(marshal(peers, 1), false).write(w)
}

func (s *Server) handleDatacenters(w http.ResponseWriter, _ *http.Request) {
	encode(marshal([]string{s.opts.Datacenter}, 1), false).write(w)
}
