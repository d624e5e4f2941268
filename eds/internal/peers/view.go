package peers

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/auth"
)

// question is what one server asks another: how it is, or for an answer of its API.
type question struct {
	Peer   string    `json:"peer"` // state, ages, requests, report, acks, holders, api, reaches, or gone
	Method string    `json:"method,omitempty"`
	Path   string    `json:"path,omitempty"` // escaped, with the query
	Actor  string    `json:"actor,omitempty"`
	Role   auth.Role `json:"role,omitempty"` // of actor; "" where no identity is required

	About loadstats.About `json:"about,omitempty"` // with requests: endpoints that are in doubt

	Services []string `json:"services,omitempty"` // with acks; with holders one, and Addr
	Routes   []string `json:"routes,omitempty"`   // likewise, as HOST[/PREFIX]

	ID   uuid.UUID      `json:"id,omitzero"`   // with reaches and gone: a registered process,
	Addr netip.AddrPort `json:"addr,omitzero"` // and where it serves
}

// View is an answer of another server's API.
type View struct {
	Status int             `json:"status"`
	Type   string          `json:"type,omitempty"` // its Content-Type
	Body   json.RawMessage `json:"body,omitempty"`

	Headers map[string]string `json:"headers,omitempty"` // those of shownHeaders that it has
}

// maxView is the longest answer that is sent to another server, in bytes.
const maxView = 3 << 20

// Errors of Get.
var (
	ErrUnknown  = errors.New("no EDS server of the pool has this id")
	ErrNotShown = errors.New("this is the same at each EDS server, or is not shown to others: ask the server itself")
	ErrBusy     = errors.New("too many answers of other EDS servers are on their way: ask again")
)

// shown are the parts of the API that differ from server to server, by method.
var shown = map[string][]string{
	http.MethodGet:    {"/status", "/clients", "/guards", "/history", "/timeline", "/why", "/edsservice"},
	http.MethodDelete: {"/guards"},
}

// shownTypes are those of its answers. A browser would take another one for a page of this server.
var shownTypes = []string{"application/json", "application/problem+json"}

// shownHeaders say more of an answer: which state it has, whether a list is complete, and where it goes on, relative
// to the path that was asked for.
var shownHeaders = []string{"ETag", "Link", "Retry-After", fleet.UnsettledHeader}

func isShown(method, path string) bool {
	path, _, _ = strings.Cut(path, "?")
	for _, p := range shown[method] {
		if path == p || strings.HasPrefix(path, p+"/") {
			return true
		}
	}
	return false
}

// Get returns what another server's API answers. The caller has checked that by may ask for it.
func (p *Peers) Get(ctx context.Context, server uuid.UUID, method, path string, by auth.Identity) (View, error) {
	if !isShown(method, path) {
		return View{}, ErrNotShown
	}
	if !p.viewing.TryAcquire(1) {
		return View{}, ErrBusy
	}
	defer p.viewing.Release(1)
	for _, m := range p.Members() {
		if m.ID == server && m.Role == fleet.RoleEDS && m.Quarantine == "" && m.ID != p.Self {
			return p.view(ctx, m, question{Peer: "api", Method: method, Path: path, Actor: by.Name, Role: by.Role})
		}
	}
	return View{}, ErrUnknown
}

func (p *Peers) view(ctx context.Context, m *fleet.Member, q question) (v View, err error) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	b, err := p.Ask(ctx, m, encode(q))
	if err == nil {
		err = json.Unmarshal(b, &v)
	}
	if err == nil && (v.Status < 200 || v.Status > 599 || v.Type != "" && !slices.Contains(shownTypes, v.Type)) {
		err = fmt.Errorf("its answer has status %d and type %.60q", v.Status, v.Type)
	}
	if err != nil {
		return View{}, fmt.Errorf("ask EDS server %s: %w", m.Gossip, err)
	}
	maps.DeleteFunc(v.Headers, func(name, _ string) bool { return !slices.Contains(shownHeaders, name) })
	return v, nil
}

// Asked is what knows the answers to questions of other servers.
type Asked struct {
	Heard      func(about loadstats.About) loadstats.Heard // what this server's clients say of endpoints
	Report     func(now time.Time) status.Report           // what this server sees
	Standings  func(service string) ledger.ServiceAcks
	Loads      func(service string) loadstats.Loads
	Route      func(r fleet.Route) ledger.AckStatus // of the clients that follow routes
	Registered Registered
	API        http.Handler // without its access control: the server that asks has checked

	// Refuse answers as the API does where it refuses a request.
	Refuse func(w http.ResponseWriter, status int, detail string)
}

// Answerer returns what answers other servers, and reports whether a question was for it.
func (p *Peers) Answerer(asked Asked) func(context.Context, []byte) ([]byte, bool) {
	return func(ctx context.Context, b []byte) ([]byte, bool) {
		var q question
		if json.Unmarshal(b, &q) != nil {
			return nil, false
		}
		switch q.Peer {
		case "state":
			snap := p.Snapshot()
			return encode(state{Digest: p.digest.of(snap), Settled: snap.Settled, Now: time.Now().UnixMilli(), API: p.API, XDS: p.XDS, Registers: true}), true
		case "ages":
			return encode(statesOf(p.Snapshot())), true
		case "requests":
			return encode(asked.Heard(q.About).Sent()), true
		case "report":
			return encode(asked.Report(time.Now())), true
		case "acks":
			return encode(asked.acks(q)), true
		case "holders":
			return encode(asked.holders(q)), true
		case "reaches":
			return encode(asked.Registered.Reaches(ctx, probe.Key{ID: q.ID, Addr: q.Addr})), true
		case "gone":
			return encode(asked.Registered.Gone(ctx, probe.Key{ID: q.ID, Addr: q.Addr})), true
		case "api":
			return encode(p.show(ctx, asked, q)), true
		default:
			return nil, false
		}
	}
}

// show has the API answer as if it had been asked over HTTP.
func (p *Peers) show(ctx context.Context, asked Asked, q question) View {
	where, err := url.ParseRequestURI(q.Path)
	switch {
	case err != nil:
		return asked.refused(http.StatusBadRequest, err.Error())
	case !isShown(q.Method, q.Path):
		return asked.refused(http.StatusForbidden, ErrNotShown.Error())
	case !p.showing.TryAcquire(1):
		return asked.refused(http.StatusServiceUnavailable, ErrBusy.Error())
	}
	defer p.showing.Release(1)
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	if q.Role != "" {
		ctx = auth.WithIdentity(ctx, auth.Identity{Name: q.Actor, Role: q.Role})
	}
	r := (&http.Request{Method: q.Method, URL: where, RequestURI: q.Path, Header: make(http.Header), Body: http.NoBody, RemoteAddr: "another EDS server"}).WithContext(ctx)
	r.Header.Set(fleet.ActorHeader, q.Actor)
	w := &answer{header: make(http.Header), status: http.StatusOK}
	asked.API.ServeHTTP(w, r)
	switch {
	case w.body.Len() > maxView:
		return asked.refused(http.StatusInsufficientStorage, "the answer is too long to be sent to another EDS server: ask the server itself")
	case w.body.Len() > 0 && !json.Valid(w.body.Bytes()):
		return asked.refused(http.StatusNotImplemented, ErrNotShown.Error())
	}
	return w.view()
}

func (a Asked) refused(status int, detail string) View {
	w := &answer{header: make(http.Header)}
	a.Refuse(w, status, detail)
	return w.view()
}

// answer is an http.ResponseWriter that keeps what is written, up to a little over maxView.
type answer struct {
	header http.Header
	status int
	body   bytes.Buffer
}

// Header implements http.ResponseWriter.
func (a *answer) Header() http.Header { return a.header }

// WriteHeader implements http.ResponseWriter.
func (a *answer) WriteHeader(status int) { a.status = status }

// Write implements http.ResponseWriter.
func (a *answer) Write(b []byte) (int, error) {
	if a.body.Len() > maxView {
		return len(b), nil // it is refused as a whole
	}
	return a.body.Write(b)
}

func (a *answer) view() View {
	v := View{Status: a.status, Type: a.header.Get("Content-Type"), Body: a.body.Bytes(), Headers: make(map[string]string)}
	for _, name := range shownHeaders {
		if value := a.header.Get(name); value != "" {
			v.Headers[name] = value
		}
	}
	return v
}

// encode writes values of this package, which always have a JSON form.
func encode(v any) []byte {
	b, _ := json.Marshal(v)
	return b
}
