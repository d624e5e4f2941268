package xds

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"os"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	statusv1 "google.golang.org/genproto/googleapis/rpc/status"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
	"github.com/rollcall-fleet/rollcall/internal/config/textfile"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// The bounds of a poll. Envoy asks for one name.
const (
	maxBody          = 1 << 20 // bytes
	maxPollNames     = 100
	maxPollNameBytes = 32 << 10 // of all of them
	bodyWait         = 5 * time.Second
)

// typeV2 is the type URL of a load assignment of the v2 API. The messages are alike in
// every field that is used, so that one encoding serves both.
const typeV2 = "type.googleapis.com/envoy.api.v2.ClusterLoadAssignment"

// flavor is a version of the REST API.
type flavor struct{ transport, typeURL string }

var (
	flavorV3 = flavor{ledger.TransportREST, assignment.TypeURL}
	flavorV2 = flavor{ledger.TransportRESTv2, typeV2}
)

// ServeRESTv3 answers POST /v3/discovery:endpoints: a DiscoveryRequest as JSON,
// with 200 and the services that it names; with 304 when its version_info is the current
// one and stays so for as long as the poll may be held; with 503 until the pool has
// settled; else with an error.
func (s *Server) ServeRESTv3(w http.ResponseWriter, r *http.Request) { s.serveREST(w, r, flavorV3) }

// ServeRESTv2 answers POST /v2/discovery:endpoints, the same with the type URL of
// the v2 API.
func (s *Server) ServeRESTv2(w http.ResponseWriter, r *http.Request) { s.serveREST(w, r, flavorV2) }

func (s *Server) serveREST(w http.ResponseWriter, r *http.Request, f flavor) {
	req, status, err := s.readPoll(w, r, f.typeURL)
	if err != nil {
		refuse(w, status, err)
		return
	}
	id, err := s.named(r.TLS)
	if err != nil {
		refuse(w, http.StatusUnauthorized, err)
		return
	}
	c, ok := s.ledger.Poll(f.poller(req, r.RemoteAddr), r.RemoteAddr, time.Now())
	if err := s.mayPoll(c, cmp.Or(id, req.GetNode().GetId()), req); err != nil {
		refuse(w, http.StatusForbidden, err)
		return
	}
	if !ok {
		s.opts.Refused(refusedClient)
		refuse(w, http.StatusServiceUnavailable, errTooMany)
		return
	}
	version := req.GetVersionInfo()
	current, settled := s.polled(r.Context(), c, req, holdTime(r.Header))
	switch {
	case !settled:
		refuse(w, http.StatusServiceUnavailable, errNotSettled)
	case version == current.Version:
		w.WriteHeader(http.StatusNotModified)
	default:
		s.pushed.add(writeJSON(w, func() ([][]byte, error) { return restResponse(current, f.typeURL) }))
	}
}

// mayPoll returns why a client may not poll for some service. The client, nil if there are too many, is
// listed with that.
func (s *Server) mayPoll(c *ledger.Account, id string, req *discoveryv3.DiscoveryRequest) error {
	if s.opts.Policy == nil {
		return nil
	}
	err := s.allowed(id, req.GetResourceNames())
	if c == nil {
		return err
	}
	c.Acks.SetAccessCheck(rightsOf(s.opts.Policy(), id))
	c.Barred.Store(err != nil)
	if err != nil {
		c.Acks.Subscribe(req.GetResourceNames())
		s.heard(c, request{node: req.GetNode().GetId(), names: req.GetResourceNames(), version: req.GetVersionInfo(), verdict: verdictPoll})
	}
	return err
}

// polled notes and logs a poll, and returns the answer and whether it may be sent. A poll
// that finds nothing new is held for at most hold. req is not kept meanwhile: an Envoy's
// describes the whole Envoy, in 77 KB of JSON.
func (s *Server) polled(ctx context.Context, c *ledger.Account, req *discoveryv3.DiscoveryRequest, hold time.Duration) (current resources.Push, settled bool) {
	q := question{req.GetResourceNames(), req.GetVersionInfo(), resources.Variant{At: s.place(req.GetNode().GetLocality()), Uses: s.forms.of(req.GetNode())}}
	c.Acks.Subscribe(q.names)
	s.ledger.SetLocality(c, q.form.At.Locality)
	current, settled = s.answer(c, q)
	s.polling(c, req, current)
	if settled && q.version == current.Version && s.hold(ctx, c, q, hold) {
		current, settled = s.answer(c, q)
	}
	return current, settled
}

// question is what the answer to a poll depends on.
type question struct {
	names   []string
	version string // that the client has
	form    resources.Variant
}

// answer returns the current answer to a poll. It notes that the client has the version that it
// names, and what it is about to receive.
func (s *Server) answer(c *ledger.Account, q question) (current resources.Push, settled bool) {
	prior := q.version
	if c.Acks.WasSentVersion(q.version) {
		prior = ""
	}
	current, settled = s.cache.Lookup(q.names, prior, q.form)
	if !settled {
		return current, false
	}
	if q.form.Uses.Version(q.version) == current.Version { // it has this and more
		current.Version = q.version
	}
	if c.Acks.AckPoll(q.version, current.Response("")) {
		s.ledger.Signal() // leaving endpoints do not wait for polls: no lookSoon
	}
	if q.version != "" && q.version != current.Version { // the client has something older
		current.AddDeparted(c.Acks.AckedSeq, time.Now())
	}
	c.Acks.RecordPollResponse(q.version, current.Response(""))
	return current, true
}

// polling notes and logs a poll that current is the answer to.
func (s *Server) polling(c *ledger.Account, req *discoveryv3.DiscoveryRequest, current resources.Push) {
	r := request{node: req.GetNode().GetId(), names: req.GetResourceNames(), version: req.GetVersionInfo(), verdict: verdictPoll}
	if e := req.GetErrorDetail(); e != nil {
		r.verdict, r.reason = verdictNACK, e.GetMessage()
		r.repeated = !c.Acks.NackVersion(current.Version, r.reason, time.Now())
	}
	s.heard(c, r)
}

// poller returns which REST client sent a request.
func (f flavor) poller(req *discoveryv3.DiscoveryRequest, address string) ledger.Poller {
	return ledger.PollerOf(f.transport, req.GetNode().GetId(), address, req.GetResourceNames())
}

// readPoll reads a poll, and closes its body: it may be held for long. With an error it
// returns the status of the answer.
func (s *Server) readPoll(w http.ResponseWriter, r *http.Request, typeURL string) (req *discoveryv3.DiscoveryRequest, status int, err error) {
	if ct := r.Header.Get("Content-Type"); ct != "" && ct != "application/json" {
		if mediaType, _, err := mime.ParseMediaType(ct); err != nil || mediaType != "application/json" {
			return nil, http.StatusUnsupportedMediaType, fmt.Errorf("content type is %q: want application/json", sanitize.Shorten(ct, ledger.MaxNode))
		}
	}
	body, status, err := readBody(w, r)
	if err != nil {
		return nil, status, err
	}
	req, err = s.repeats.decode(body, typeURL)
	return req, http.StatusBadRequest, errors.Join(err, r.Body.Close())
}

func readBody(w http.ResponseWriter, r *http.Request) (body []byte, status int, err error) {
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(bodyWait)) // fails in tests without a connection
	body, err = io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	_ = control.SetReadDeadline(time.Time{}) // or a poll that is held would end with it
	var tooLarge *http.MaxBytesError
	switch {
	case errors.As(err, &tooLarge):
		return nil, http.StatusRequestEntityTooLarge, fmt.Errorf("the body is larger than %d bytes", maxBody)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, http.StatusRequestTimeout, fmt.Errorf("reading the body took longer than %s", bodyWait)
	case err != nil:
		return nil, http.StatusBadRequest, fmt.Errorf("read the body: %w", err)
	}
	return textfile.Text(body), 0, nil
}

// pollRequest is what is read of a DiscoveryRequest as JSON, with fields in either of
// their spellings (ProtoJSON). All else is skipped: an Envoy's node has 500 extensions,
// and a tree of them takes many times the bytes of the body.
type pollRequest struct {
	Version  string    `json:"version_info"`
	Version2 string    `json:"versionInfo"`
	Node     pollNode  `json:"node"`
	Names    pollNames `json:"resource_names"`
	Names2   pollNames `json:"resourceNames"`
	TypeURL  string    `json:"type_url"`
	TypeURL2 string    `json:"typeUrl"`
	Refusal  *pollNACK `json:"error_detail"`
	Refusal2 *pollNACK `json:"errorDetail"`
}

// maxPollRepeats is how many names are read, with repeats.
const maxPollRepeats = 10 * maxPollNames

// pollNames are read one by one: a name takes 3 bytes of a body and many times that in
// memory.
type pollNames []string

// UnmarshalJSON implements json.Unmarshaler.
func (n *pollNames) UnmarshalJSON(b []byte) error {
	*n = nil
	d := json.NewDecoder(bytes.NewReader(b))
	switch first, err := d.Token(); {
	case err != nil:
		return err
	case first == nil: // null
		return nil
	case first != json.Delim('['):
		return errors.New("resource_names is not a list")
	}
	for d.More() {
		if len(*n) == maxPollRepeats {
			return checkCount(maxPollRepeats+1, maxPollNames)
		}
		var name string
		if err := d.Decode(&name); err != nil {
			return err
		}
		*n = append(*n, name)
	}
	return nil
}

type pollNode struct {
	ID       string       `json:"id"`
	Locality pollPlace    `json:"locality"`
	Metadata pollMetadata `json:"metadata"`
}

type pollPlace struct {
	Region string `json:"region"`
	Zone   string `json:"zone"`
}

// message is p as over gRPC; nil for none, and for one that no member has.
func (p pollPlace) message() *corev3.Locality {
	if p == (pollPlace{}) || len(p.Region)+len(p.Zone) > maxPlace {
		return nil
	}
	return &corev3.Locality{Region: p.Region, Zone: p.Zone}
}

type pollNACK struct {
	Message string `json:"message"`
}

// decodePoll reads a DiscoveryRequest, from an Envoy of any version: unknown
// fields, new or obsolete, are ignored. Its names are sorted and
// without repeats, at least one.
func decodePoll(body []byte, typeURL string) (*discoveryv3.DiscoveryRequest, error) {
	var read pollRequest
	err := json.Unmarshal(body, &read)
	if err == nil && !utf8.Valid(body) {
		err = errNotUTF8
	}
	if err != nil {
		return nil, fmt.Errorf("the body is not a DiscoveryRequest as JSON: %w", err)
	}
	if got := cmp.Or(read.TypeURL, read.TypeURL2); got != "" && got != typeURL {
		return nil, fmt.Errorf("type_url is %q: want %s", sanitize.Shorten(got, ledger.MaxNode), typeURL)
	}
	req := &discoveryv3.DiscoveryRequest{
		VersionInfo: sanitize.Clip(cmp.Or(read.Version, read.Version2), maxVersion), TypeUrl: typeURL,
		Node: &corev3.Node{Id: sanitize.Clip(read.Node.ID, maxNameLen), Locality: read.Node.Locality.message(), Metadata: read.Node.Metadata.Struct}, ResourceNames: slices.Concat([]string(read.Names), []string(read.Names2)),
	}
	if e := cmp.Or(read.Refusal, read.Refusal2); e != nil {
		req.ErrorDetail = &statusv1.Status{Message: sanitize.Clip(reasonOf(e.Message), ledger.MaxDetail)}
	}
	if len(req.GetResourceNames()) == 0 {
		return nil, errors.New("resource_names is empty: list the services to return")
	}
	if slices.Contains(req.GetResourceNames(), resources.Wildcard) {
		return nil, errors.New(`resource_names has the wildcard "*": over REST, list the services to return`)
	}
	slices.Sort(req.ResourceNames)
	req.ResourceNames = slices.Compact(req.ResourceNames)
	return req, errors.Join(checkNode(req.GetNode().GetId()), checkCount(len(req.ResourceNames), maxPollNames), checkSize(bytesOf(slices.Values(req.ResourceNames)), maxPollNameBytes), checkNames(req.ResourceNames))
}

// restResponse is a DiscoveryResponse as JSON, in pieces around the shared
// assignments.
func restResponse(p resources.Push, typeURL string) (pieces [][]byte, err error) {
	version, err := json.Marshal(p.Version)
	if err != nil {
		return nil, err
	}
	next := fmt.Appendf(nil, `{"version_info":%s,"type_url":%q,"resources":[`, version, typeURL)
	for i, a := range p.Assignments {
		j, err := a.JSON()
		if err != nil {
			return nil, err
		}
		if i > 0 {
			next = append(next, ',')
		}
		pieces = append(pieces, fmt.Appendf(next, `{"@type":%q,`, typeURL), j[1:]) // never "{}": cluster_name is not empty
		next = nil
	}
	return append(pieces, append(next, "]}\n"...)), nil
}

var errTooMany = errors.New("too many REST clients, in total or from this address: poll with one node id, or use gRPC")

var errNotSettled = errors.New("gossip has not settled, so the list of endpoints may be incomplete: ask again in a moment")

// writeJSON answers 200 with what encode returns, piece by piece, and returns how many bytes were
// written.
func writeJSON(w http.ResponseWriter, encode func() ([][]byte, error)) (written int) {
	pieces, err := encode()
	if err != nil {
		refuse(w, http.StatusInternalServerError, err)
		return 0
	}
	size := 0
	for _, b := range pieces {
		size += len(b)
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(size))
	for _, b := range pieces {
		n, err := w.Write(b)
		if written += n; err != nil { // the client has disconnected
			break
		}
	}
	return written
}

// refuse answers with a problem document.
func refuse(w http.ResponseWriter, status int, err error) {
	problem.Errorf(status, "%v", err).Write(w)
}
