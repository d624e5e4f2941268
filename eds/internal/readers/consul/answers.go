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

// refusal is an answer without a list. Readers know Consul's errors by their text.
type refusal struct {
	status int
	text   string
}

var (
	noLeader  = &refusal{http.StatusInternalServerError, "No cluster leader"} // they keep what they have
	denied    = &refusal{http.StatusForbidden, "Permission denied"}
	noService = &refusal{http.StatusBadRequest, "Missing service name"}
	full      = &refusal{http.StatusTooManyRequests, "Too many blocking queries: see --max-blocking"}
	busy      = &refusal{http.StatusTooManyRequests, "Too many queries with tags wait for their answers"}
)

// routes are the paths of Consul's that are answered.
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

// content makes the answer to a query of a list, as it is in a Snapshot, in JSON.
type content func(snap *registry.Snapshot, q query, e edition) []byte

// ofService is list for the service that the path names.
func (s *Server) ofService(make content) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		s.list(about{service: r.PathValue("service")}, make)(w, r)
	}
}

// list answers queries of a list: at once, or once it differs from the one that the reader has.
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

// noKey answers as Consul does for a key that does not exist, since there are none here. With an index, and held
// queries, a program goes on with what it does without the key: a template that has one of these is written.
func (s *Server) noKey(w http.ResponseWriter, r *http.Request) {
	const index = 1 // the list of keys never changes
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

// answer returns what others receive, too; or with tags, of which there are too many to choose from, what
// is made for one reader. Each of a large service takes time and memory, so that addresses take turns.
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

// await returns the list that answers a query.
func (s *Server) await(w http.ResponseWriter, r *http.Request, a about, q query) (*registry.Snapshot, edition, *refusal) {
	snap, e := s.lists.look(a)
	switch err := fleet.CheckService(a.service); {
	case a == about{}:
		return nil, e, noService
	case a.all == 0 && err != nil:
		return nil, e, &refusal{http.StatusBadRequest, err.Error()}
	case !snap.Settled, !s.opts.Snapshot().Ready(): // an empty list would be an outage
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

// names are all services, each with the tags of its endpoints. One without endpoints stays for as
// long as it is known, so that readers keep its name.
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

// catalogued has only endpoints in service: it has no checks by which readers could leave out others.
func (s *Server) catalogued(snap *registry.Snapshot, q query, e edition) []byte {
	of, _ := snap.Find(e.service)
	q.passing = true
	list := listOf(of.Name, selected(of, q), s.elements(e.index).catalogued)
	return marshal(list, len(list))
}

// checks are those of all endpoints, in one state or in any.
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

// self has what clients ask of their agent: the datacenter, and where it is.
func (s *Server) self(w http.ResponseWriter, _ *http.Request) {
	host, _, _ := net.SplitHostPort(s.opts.Address) // of a listener
	encode(marshal(map[string]any{
		"Config": map[string]any{"Datacenter": s.opts.Datacenter, "NodeName": s.opts.Name, "NodeID": s.opts.Name, "Server": true, "Version": s.opts.Version},
		"Member": map[string]any{"Name": s.opts.Name, "Addr": host, "Tags": none, "Status": alive},
	}, 1), false).write(w)
}

// alive is a member's status in serf.
const alive = 1

// leader is this server, once it can answer.
func (s *Server) leader(w http.ResponseWriter, _ *http.Request) {
	address := ""
	if s.opts.Snapshot().Ready() {
		address = s.opts.Address
	}
	encode(marshal(address, 1), false).write(w)
}
