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
type refusal struct {
	status int
	text   string
}

var (
	noLeader  = &refusal{http.StatusInternalServerError, "No cluster leader"} // Readers keep their current list.
	denied    = &refusal{http.StatusForbidden, "Permission denied"}
	noService = &refusal{http.StatusBadRequest, "Missing service name"}
	full      = &refusal{http.StatusTooManyRequests, "Too many blocking queries: see --max-blocking"}
	busy      = &refusal{http.StatusTooManyRequests, "Too many queries with tags wait for their answers"}
)

// routes returns the handler for the supported Consul paths.
func (s *Server) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/agent/self", s.self)
	mux.HandleFunc("GET /v1/status/leader", s.leader)
	mux.HandleFunc("GET /v1/catalog/services", s.list(about{all: ofNames}, s.names))
	for _, state := range []string{"any", passing, "warning", critical} {
		mux.HandleFunc("GET /v1/health/state/"+state, s.list(about{all: ofChecks}, s.checks(state)))
	}
	mux.HandleFunc("GET /v1/catalog/service/{service...}", s.ofService(s.catalogued))
	mux.HandleFunc("GET /v1/health/service/{service...}", s.ofService(s.entries))
	mux.HandleFunc("GET /v1/kv/{key...}", s.noKey)
	mux.Handle("/v1/agent/", s.opts.Agent)
	for path, what := range map[string]string{
		"/v1/kv/": "writing keys", "/v1/session/": "sessions", "/v1/connect/": "intentions and certificates", "/v1/event/": "events",
		"/v1/query": "prepared queries", "/v1/query/": "prepared queries", "/v1/txn": "transactions",
	} {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "not supported: "+what, http.StatusBadRequest)
		})
	}
	return mux
}

// renderFunc builds the JSON response to a query from a Snapshot.
type content func(snap *registry.Snapshot, q query, e edition) []byte

// serviceHandler is like listHandler, for the service in the request's path.
func (s *Server) ofService(make content) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		s.list(about{service: r.PathValue("service")}, make)(w, r)
	}
}

// listHandler returns the handler for queries of one list. It responds immediately, unless the reader already has the
// current index. In that case it blocks until the list changes.
func (s *Server) list(a about, make content) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		q, err := parseQuery(r.URL.RawQuery, s.opts.Datacenter)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		snap, e, no := s.await(w, r, a, q)
		var answer *payload
		if no == nil {
			answer, no = s.answer(r, q, e, func() []byte { return make(snap, q, e) })
		}
		if no != nil {
			http.Error(w, no.text, no.status)
			return
		}
		setIndex(w, e.index)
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
func (s *Server) noKey(w http.ResponseWriter, r *http.Request) {
	const index = 1 // The set of keys never changes.
	q, err := parseQuery(r.URL.RawQuery, s.opts.Datacenter)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if q.index == index {
		if no := s.hold(w, r, q, edition{}); no != nil {
			http.Error(w, no.text, no.status)
			return
		}
	}
	setIndex(w, index)
	w.WriteHeader(http.StatusNotFound)
}

// buildResponse returns the response to a query. Responses without a tag filter are shared between readers. There are
// too many combinations of tags to share, so those responses are built for each reader. That is expensive for a large
// service, so addresses take turns.
func (s *Server) answer(r *http.Request, q query, e edition, make func() []byte) (*payload, *refusal) {
	accepts := middleware.AcceptsGzip(r.Header)
	if len(q.tags) == 0 {
		return e.answers.get(r.Pattern+strconv.FormatBool(q.passing), accepts, make), nil
	}
	party := fleet.PartyOf(r.RemoteAddr)
	if err := s.turns.Acquire(r.Context(), party, 1); err != nil {
		s.opts.Refused(middleware.RefusedRate)
		return nil, busy
	}
	defer s.turns.Release(party, 1)
	return encode(make(), accepts), nil
}

// awaitVersion returns the version of the list that answers a query, blocking first if the reader already has the
// current one.
func (s *Server) await(w http.ResponseWriter, r *http.Request, a about, q query) (*registry.Snapshot, edition, *refusal) {
	snap, e := s.lists.look(a)
	switch err := fleet.CheckService(a.service); {
	case a == about{}:
		return nil, e, noService
	case a.all == 0 && err != nil:
		return nil, e, &refusal{http.StatusBadRequest, err.Error()}
	case !snap.Settled, !s.opts.Snapshot().Ready(): // An empty list would cause an outage.
		return nil, e, noLeader
	}
	reader := s.readers.note(r, cmp.Or(e.service, a.service), q)
	if q.ack {
		s.opts.Moved()
	}
	if q.index == e.index {
		reader.holds(1)
		no := s.hold(w, r, q, e)
		reader.holds(-1)
		if no != nil {
			reader.leave()
			return nil, e, no
		}
		snap, e = s.lists.look(a)
	}
	reader.sent(e.index)
	return snap, e, nil
}

// renderServiceNames lists all services with the tags of their endpoints. A service without endpoints is listed for as
// long as the registry knows it, so that readers keep its name.
func (s *Server) names(snap *registry.Snapshot, _ query, _ edition) []byte {
	names := make(map[string][]string, len(snap.Services))
	for _, of := range snap.Services {
		names[of.Name] = tagsOf(of)
	}
	return marshal(names, len(names))
}

func (s *Server) elements(index uint64) elements {
	return elements{datacenter: s.opts.Datacenter, indexes: indexes{index, index}, called: s.opts.Agent.ServiceID}
}

func (s *Server) entries(snap *registry.Snapshot, q query, e edition) []byte {
	of, _ := snap.Find(e.service)
	list := listOf(of.Name, selected(of, q), s.elements(e.index).entry)
	return marshal(list, len(list))
}

// renderCatalog lists only the endpoints that are in service, because this format has no checks by which readers could
// filter out the others.
func (s *Server) catalogued(snap *registry.Snapshot, q query, e edition) []byte {
	of, _ := snap.Find(e.service)
	q.passing = true
	list := listOf(of.Name, selected(of, q), s.elements(e.index).catalogued)
	return marshal(list, len(list))
}

// renderChecks returns a renderFunc that lists the checks of all endpoints in the given state, which may be "any".
func (s *Server) checks(state string) content {
	return func(snap *registry.Snapshot, _ query, e edition) []byte {
		list := []check{}
		for _, of := range snap.Services {
			in := slices.DeleteFunc(listed(of), func(h *registry.Endpoint) bool { return state != "any" && state != statusOf(h) })
			list = append(list, listOf(of.Name, in, s.elements(e.index).check)...)
		}
		return marshal(list, len(list))
	}
}

// handleSelf tells clients the datacenter and address of what they take for their Consul agent.
func (s *Server) self(w http.ResponseWriter, _ *http.Request) {
	host, _, _ := net.SplitHostPort(s.opts.Address) // This is a listener's address, so it is valid.
	encode(marshal(map[string]any{
		"Config": map[string]any{"Datacenter": s.opts.Datacenter, "NodeName": s.opts.Name, "NodeID": s.opts.Name, "Server": true, "Version": s.opts.Version},
		"Member": map[string]any{"Name": s.opts.Name, "Addr": host, "Tags": none, "Status": alive},
	}, 1), false).write(w)
}

// serfAlive is Serf's status code for a live member.
const alive = 1

// handleLeader reports this server as the leader once it is ready.
func (s *Server) leader(w http.ResponseWriter, _ *http.Request) {
	address := ""
	if s.opts.Snapshot().Ready() {
		address = s.opts.Address
	}
	encode(marshal(address, 1), false).write(w)
}
