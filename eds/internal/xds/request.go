package xds

import (
	"bytes"
	"errors"
	"slices"
	"unicode/utf8"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// Size limits, in bytes, for the request fields other than names. Truncating is safe, because a longer version or nonce
// cannot come from this server, and still matches none of its own.
const (
	maxTypeURL  = 256
	maxVersion  = 256
	maxNonce    = 64
	maxLocality = 1024 // No member can have a longer locality.
)

// Numbers of the nested request fields that are decoded by hand.
const (
	fieldNodeID        protowire.Number = 1 // In Node.
	fieldNodeMetadata  protowire.Number = 3
	fieldNodeLocality  protowire.Number = 4
	fieldNodeUserAgent protowire.Number = 6
	fieldStatusCode    protowire.Number = 1 // In Status.
	fieldStatusMessage protowire.Number = 2 // In Status.
)

// requestFields lists the fields of a request that are decoded. All others are skipped, because a client could repeat
// them any number of times, and an empty message takes 2 bytes on the wire but 100 in memory.
type requestFields struct {
	node, errorDetail protowire.Number
	stringFields      []protowire.Number
	listFields        []protowire.Number // Repeated fields that hold resource names or are keyed by them.
}

var (
	// The fields of a DiscoveryRequest. The strings are version_info, type_url and response_nonce, and the list is
	// resource_names.
	sotwFields = requestFields{
		node:         2,
		errorDetail:  6,
		stringFields: []protowire.Number{1, 4, 5},
		listFields:   []protowire.Number{3},
	}
	// The fields of a DeltaDiscoveryRequest. The strings are type_url and response_nonce. The lists are the names to
	// subscribe to, the names to unsubscribe from, and initial_resource_versions.
	deltaFields = requestFields{
		node:         1,
		errorDetail:  7,
		stringFields: []protowire.Number{2, 6},
		listFields:   []protowire.Number{3, 4, 5},
	}
)

// requestReader returns a function that decodes a discovery request into v, or nil if v is another message. It reads at
// most maxNames+1 entries of each list, which is enough for the request to be rejected.
//
// From the node, it keeps only the ID, the locality and rollcall's settings. An Envoy's node lists all of its 500
// extensions, which take 150 KB of memory that go-control-plane would retain for the life of each stream.
func requestReader(v any, maxNames int) func([]byte) error {
	switch req := v.(type) {
	case *discoveryv3.DiscoveryRequest:
		return func(b []byte) (err error) {
			req.Node, req.ErrorDetail, err = sotwFields.read(b, maxNames, req)
			truncateRequest(req)
			return err
		}
	case *discoveryv3.DeltaDiscoveryRequest:
		return func(b []byte) (err error) {
			req.Node, req.ErrorDetail, err = deltaFields.read(b, maxNames, req)
			truncateDeltaRequest(req)
			return err
		}
	default:
		return nil
	}
}

// truncateRequest shortens the fields whose length the client controls and that go-control-plane retains until the next
// request. Any field that is retained must be handled here.
func truncateRequest(r *discoveryv3.DiscoveryRequest) {
	// The type URL keeps one byte more than the limit, so that it is later rejected as too long.
	r.VersionInfo, r.ResponseNonce, r.TypeUrl = sanitize.Clip(r.VersionInfo, maxVersion),
		sanitize.Clip(r.ResponseNonce, maxNonce), sanitize.Clip(r.TypeUrl, maxTypeURL+1)
	r.ProtoReflect().SetUnknown(nil)
}

// truncateDeltaRequest is like truncateRequest, for delta requests.
func truncateDeltaRequest(r *discoveryv3.DeltaDiscoveryRequest) {
	r.ResponseNonce, r.TypeUrl = sanitize.Clip(r.ResponseNonce, maxNonce), sanitize.Clip(r.TypeUrl, maxTypeURL+1)
	for name, version := range r.InitialResourceVersions {
		r.InitialResourceVersions[name] = sanitize.Clip(version, maxVersion)
	}
	r.ProtoReflect().SetUnknown(nil)
}

// read decodes b into m, except for the node and the error detail, which it returns. It merges each run of wanted
// fields into m, which is valid because protobuf treats concatenated messages as merged.
func (f requestFields) read(
	b []byte,
	maxNames int,
	m proto.Message,
) (n *corev3.Node, errorDetail *status.Status, err error) {
	proto.Reset(m)
	merge := proto.UnmarshalOptions{Merge: true}
	listed := make(map[protowire.Number]int, len(f.listFields))
	start := 0 // Offset in b of the first byte that has been neither merged nor skipped.
	for offset := 0; offset < len(b); {
		next, err := nextField(b[offset:])
		if err != nil {
			return nil, nil, err
		}
		keep := false
		switch {
		case next.typ != protowire.BytesType:
		case next.num == f.node:
			n, err = readNode(next.bytes(), n)
		case next.num == f.errorDetail:
			errorDetail, err = readErrorDetail(next.bytes(), errorDetail)
		case slices.Contains(f.listFields, next.num):
			listed[next.num]++
			keep = listed[next.num] <= maxNames+1
		default:
			keep = slices.Contains(f.stringFields, next.num)
		}
		if !keep && offset > start {
			err = errors.Join(err, merge.Unmarshal(b[start:offset], m))
		}
		if err != nil {
			return nil, nil, err
		}
		offset += next.size
		if !keep {
			start = offset
		}
	}
	return n, errorDetail, merge.Unmarshal(b[start:], m)
}

// wireField is one field of an encoded protobuf message.
type wireField struct {
	num   protowire.Number
	typ   protowire.Type
	value []byte // The bytes after the tag.
	size  int    // Size of the tag and the value in bytes.
}

// nextField returns the field at the beginning of b.
func nextField(b []byte) (f wireField, err error) {
	if f.num, f.typ, f.size = protowire.ConsumeField(b); f.size < 0 {
		return f, protowire.ParseError(f.size)
	}
	_, _, tag := protowire.ConsumeTag(b)
	f.value = b[tag:f.size]
	return f, nil
}

// bytes returns the content of a length-delimited field.
func (f wireField) bytes() []byte {
	content, _ := protowire.ConsumeBytes(f.value)
	return content
}

var errNotUTF8 = errors.New("not valid UTF-8")

// The user agent names that the server tells apart.
const (
	userAgentEnvoy = "envoy"
	userAgentGRPC  = "gRPC" // The common prefix of "gRPC Go", "gRPC C-core linux Python" and the others.
	userAgentJava  = "gRPC Java"
)

// readNode decodes a node's ID, its locality, rollcall's settings in its metadata, and its user agent if that is a
// known one. It adds them to mergeInto, which may be nil.
func readNode(b []byte, mergeInto *corev3.Node) (*corev3.Node, error) {
	n := mergeInto
	if n == nil {
		n = &corev3.Node{}
	}
	for len(b) > 0 {
		f, err := nextField(b)
		if err != nil {
			return nil, err
		}
		switch {
		case f.typ != protowire.BytesType:
		case f.num == fieldNodeID:
			if !utf8.Valid(f.bytes()) {
				return nil, errNotUTF8
			}
			n.Id = sanitize.Clip(string(f.bytes()), maxNameLen)
		case f.num == fieldNodeUserAgent && string(f.bytes()) == userAgentEnvoy:
			n.UserAgentName = userAgentEnvoy
		case f.num == fieldNodeUserAgent && string(f.bytes()) == userAgentJava:
			n.UserAgentName = userAgentJava
		case f.num == fieldNodeUserAgent && bytes.HasPrefix(f.bytes(), []byte(userAgentGRPC)):
			n.UserAgentName = userAgentGRPC
		case f.num == fieldNodeLocality && len(f.bytes()) <= maxLocality:
			if n.Locality == nil {
				n.Locality = new(corev3.Locality)
			}
			if err := (proto.UnmarshalOptions{Merge: true}).Unmarshal(f.bytes(), n.GetLocality()); err != nil {
				return nil, err
			}
		case f.num == fieldNodeMetadata:
			if n.Metadata, err = readMetadata(f.bytes(), n.Metadata); err != nil {
				return nil, err
			}
		}
		b = b[f.size:]
	}
	return n, nil
}

// readErrorDetail decodes the code and message of an error detail, and adds them to mergeInto, which may be nil.
func readErrorDetail(b []byte, mergeInto *status.Status) (*status.Status, error) {
	s := mergeInto
	if s == nil {
		s = &status.Status{}
	}
	for len(b) > 0 {
		f, err := nextField(b)
		if err != nil {
			return nil, err
		}
		switch {
		case f.num == fieldStatusCode && f.typ == protowire.VarintType:
			code, _ := protowire.ConsumeVarint(f.value)
			s.Code = int32(code)
		case f.num == fieldStatusMessage && f.typ == protowire.BytesType:
			if !utf8.Valid(f.bytes()) {
				return nil, errNotUTF8
			}
			s.Message = sanitize.Clip(extractReason(string(f.bytes())), ledger.MaxDetail)
		}
		b = b[f.size:]
	}
	return s, nil
}
