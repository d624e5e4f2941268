package xds

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"os"
	"slices"
	"time"
	"unicode/utf8"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	statusv1 "google.golang.org/genproto/googleapis/rpc/status"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
	"github.com/rollcall-fleet/rollcall/internal/config/textfile"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// Limits on a REST poll. Envoy requests only one name per poll.
const (
	maxBodyBytes     = 1 << 20
	maxPollNames     = 100
	maxPollNameBytes = 32 << 10 // Total for all names.
	bodyTimeout      = 5 * time.Second
)

// readPoll decodes a poll and closes its body, since the poll may then wait for a long time. On error, it also returns
// the HTTP status to respond with.
func (s *Server) readPoll(
	w http.ResponseWriter,
	r *http.Request,
	typeURL string,
) (req *discoveryv3.DiscoveryRequest, status int, err error) {
	if ct := r.Header.Get("Content-Type"); ct != "" && ct != "application/json" {
		if mediaType, _, err := mime.ParseMediaType(ct); err != nil || mediaType != "application/json" {
			return nil, http.StatusUnsupportedMediaType, fmt.Errorf("content type is %q: want application/json",
				sanitize.Shorten(ct, ledger.MaxNode))
		}
	}
	body, status, err := readBody(w, r)
	if err != nil {
		return nil, status, err
	}
	req, err = s.pollCache.decode(body, typeURL)
	return req, http.StatusBadRequest, errors.Join(err, r.Body.Close())
}

func readBody(w http.ResponseWriter, r *http.Request) (body []byte, status int, err error) {
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(bodyTimeout)) // This fails only in tests that have no real connection.
	body, err = io.ReadAll(http.MaxBytesReader(w, r.Body, maxBodyBytes))
	_ = control.SetReadDeadline(time.Time{}) // Clear the deadline, or it would cancel a long poll.
	var tooLarge *http.MaxBytesError
	switch {
	case errors.As(err, &tooLarge):
		return nil, http.StatusRequestEntityTooLarge, fmt.Errorf("the body is larger than %d bytes", maxBodyBytes)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, http.StatusRequestTimeout, fmt.Errorf("reading the body took longer than %s", bodyTimeout)
	case err != nil:
		return nil, http.StatusBadRequest, fmt.Errorf("read the body: %w", err)
	}
	return textfile.Normalize(body), 0, nil
}

// pollRequest holds the relevant fields of a DiscoveryRequest in JSON, in both spellings that ProtoJSON allows.
// Everything else is skipped, because an Envoy's node lists 500 extensions, which would take many times the size of the
// body once decoded.
type pollRequest struct {
	Version          string    `json:"version_info"`
	VersionCamel     string    `json:"versionInfo"`
	Node             pollNode  `json:"node"`
	Names            pollNames `json:"resource_names"`
	NamesCamel       pollNames `json:"resourceNames"`
	TypeURL          string    `json:"type_url"`
	TypeURLCamel     string    `json:"typeUrl"`
	ErrorDetail      *pollNACK `json:"error_detail"`
	ErrorDetailCamel *pollNACK `json:"errorDetail"`
}

// maxRawPollNames limits how many names are read before duplicates are removed.
const maxRawPollNames = 10 * maxPollNames

// pollNames decodes names one at a time to enforce a limit, because a name can take 3 bytes in the body but many times
// that in memory.
type pollNames []string

// UnmarshalJSON implements json.Unmarshaler.
func (n *pollNames) UnmarshalJSON(b []byte) error {
	*n = nil
	d := json.NewDecoder(bytes.NewReader(b))
	switch first, err := d.Token(); {
	case err != nil:
		return err
	case first == nil: // The value is JSON null.
		return nil
	case first != json.Delim('['):
		return errors.New("resource_names is not a list")
	}
	for d.More() {
		if len(*n) == maxRawPollNames {
			return checkCount(maxRawPollNames+1, maxPollNames)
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
	Locality pollLocality `json:"locality"`
	Metadata pollMetadata `json:"metadata"`
}

type pollLocality struct {
	Region string `json:"region"`
	Zone   string `json:"zone"`
}

// toProto converts p to a protobuf message. It returns nil if p is empty or too long to match any member.
func (p pollLocality) toProto() *corev3.Locality {
	if p == (pollLocality{}) || len(p.Region)+len(p.Zone) > maxLocality {
		return nil
	}
	return &corev3.Locality{Region: p.Region, Zone: p.Zone}
}

type pollNACK struct {
	Message string `json:"message"`
}

// decodePoll decodes a DiscoveryRequest from any Envoy version, ignoring unknown fields. The names in the result are
// sorted and unique, and there is at least one.
func decodePoll(body []byte, typeURL string) (*discoveryv3.DiscoveryRequest, error) {
	var read pollRequest
	err := json.Unmarshal(body, &read)
	if err == nil && !utf8.Valid(body) {
		err = errNotUTF8
	}
	if err != nil {
		return nil, fmt.Errorf("the body is not a DiscoveryRequest as JSON: %w", err)
	}
	if got := cmp.Or(read.TypeURL, read.TypeURLCamel); got != "" && got != typeURL {
		return nil, fmt.Errorf("type_url is %q: want %s", sanitize.Shorten(got, ledger.MaxNode), typeURL)
	}
	req := &discoveryv3.DiscoveryRequest{
		VersionInfo: sanitize.Clip(cmp.Or(read.Version, read.VersionCamel), maxVersion),
		TypeUrl:     typeURL,
		Node: &corev3.Node{
			Id:       sanitize.Clip(read.Node.ID, maxNameLen),
			Locality: read.Node.Locality.toProto(),
			Metadata: read.Node.Metadata.Struct,
		},
		ResourceNames: slices.Concat([]string(read.Names), []string(read.NamesCamel)),
	}
	if e := cmp.Or(read.ErrorDetail, read.ErrorDetailCamel); e != nil {
		req.ErrorDetail = &statusv1.Status{Message: sanitize.Clip(extractReason(e.Message), ledger.MaxDetail)}
	}
	if len(req.GetResourceNames()) == 0 {
		return nil, errors.New("resource_names is empty: list the services to return")
	}
	if slices.Contains(req.GetResourceNames(), resources.Wildcard) {
		return nil, errors.New(`resource_names has the wildcard "*": over REST, list the services to return`)
	}
	slices.Sort(req.ResourceNames)
	req.ResourceNames = slices.Compact(req.ResourceNames)
	return req, errors.Join(checkNode(req.GetNode().GetId()), checkCount(len(req.ResourceNames), maxPollNames),
		checkSize(totalLength(slices.Values(req.ResourceNames)), maxPollNameBytes), checkNames(req.ResourceNames))
}
