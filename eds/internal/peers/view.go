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

// request is a message from one EDS server to another. Type determines which of the other fields are used.
type question struct {
	Peer   string    `json:"peer"` // One of state, ages, requests, report, acks, holders, api, reaches and gone.
	Method string    `json:"method,omitempty"`
	Path   string    `json:"path,omitempty"` // The escaped path, including the query.
	Actor  string    `json:"actor,omitempty"`
	Role   auth.Role `json:"role,omitempty"` // The actor's role. Empty if authentication is off.

	About loadstats.About `json:"about,omitempty"` // For "requests": the endpoints that are suspected outliers.

	Services []string `json:"services,omitempty"` // For "acks". A "holders" request has one service and sets Addr.
	Routes   []string `json:"routes,omitempty"`   // For "acks", as HOST[/PREFIX].

	ID   uuid.UUID      `json:"id,omitzero"`   // For "reaches" and "gone": the registered process.
	Addr netip.AddrPort `json:"addr,omitzero"` // The endpoint's address.
}

// Response is an HTTP response proxied from another server's API.
type View struct {
	Status int             `json:"status"`
	Type   string          `json:"type,omitempty"` // The Content-Type header.
	Body   json.RawMessage `json:"body,omitempty"`

	Headers map[string]string `json:"headers,omitempty"` // Only the headers in proxiedHeaders.
}

// maxResponseSize is the largest API response that is sent to another server, in bytes.
const maxView = 3 << 20

// Errors returned by Get.
var (
	ErrUnknown  = errors.New("no EDS server of the pool has this id")
	ErrNotShown = errors.New("this is the same at each EDS server, or is not shown to others: ask the server itself")
	ErrBusy     = errors.New("too many answers of other EDS servers are on their way: ask again")
)

// proxiedPaths lists, by method, the API paths that may be proxied. They are the paths whose results differ between
// servers.
var shown = map[string][]string{
	http.MethodGet:    {"/status", "/clients", "/guards", "/history", "/timeline", "/why", "/edsservice"},
	http.MethodDelete: {"/guards"},
}

// proxiedTypes lists the allowed content types. A browser could treat any other type as a page from this server.
var shownTypes = []string{"application/json", "application/problem+json"}

// proxiedHeaders lists the response headers that are passed on. The URL in Link is relative to the request path, so it
// stays valid through the proxy.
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

// Get proxies a request to another server's API on behalf of by. The caller must already have authorized the request.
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

// Sources provides the local data with which this server answers other servers' requests.
type Asked struct {
	Heard      func(about loadstats.About) loadstats.Heard // What this server's clients report about the endpoints.
	Report     func(now time.Time) status.Report           // This server's status report.
	Standings  func(service string) ledger.ServiceAcks
	Loads      func(service string) loadstats.Loads
	Route      func(r fleet.Route) ledger.AckStatus // Which clients have acknowledged a route.
	Registered Registered
	// The API without access control, because the requesting server has already authorized the caller.
	API http.Handler

	// WriteError writes an error response in the API's format.
	Refuse func(w http.ResponseWriter, status int, detail string)
}

// Handler returns the function that answers other servers' requests. Its second result is false if the message is not
// meant for this package.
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

// serveProxied runs a proxied request through the local API handler, and returns the recorded response.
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

// responseRecorder is an http.ResponseWriter that buffers the response. It stops buffering once the body exceeds
// maxResponseSize.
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
		return len(b), nil // The whole response will be rejected anyway.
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

// encode marshals one of this package's messages, which cannot fail.
func encode(v any) []byte {
	b, _ := json.Marshal(v)
	return b
}
