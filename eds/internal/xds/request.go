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
	maxTypeURL = 256
	maxVersion = 256
	maxNonce   = 64
	maxPlace   = 1024 // No member can have a longer locality.
)

// Numbers of the nested request fields that are decoded by hand.
const (
	fieldNodeID  protowire.Number = 1 // In Node.
	fieldMeta    protowire.Number = 3
	fieldPlace   protowire.Number = 4
	fieldAgent   protowire.Number = 6
	fieldCode    protowire.Number = 1 // In Status.
	fieldMessage protowire.Number = 2 // In Status.
)

// requestFields lists the fields of a request that are decoded. All others are skipped, because a client could repeat
// them any number of times, and an empty message takes 2 bytes on the wire but 100 in memory.
type fields struct {
	node, refusal protowire.Number
	texts         []protowire.Number
	lists         []protowire.Number // Repeated fields that hold resource names or are keyed by them.
}

var (
	sotwFields  = fields{node: 2, refusal: 6, texts: []protowire.Number{1, 4, 5}, lists: []protowire.Number{3}}
	deltaFields = fields{node: 1, refusal: 7, texts: []protowire.Number{2, 6}, lists: []protowire.Number{3, 4, 5}}
)

// requestReader returns a function that decodes a discovery request into v, or nil if v is another message. It reads at
// most maxNames+1 entries of each list, which is enough for the request to be rejected.
//
// From the node, it keeps only the ID, the locality and rollcall's settings. An Envoy's node lists all of its 500
// extensions, which take 150 KB of memory that go-control-plane would retain for the life of each stream.
func requestReader(v any, most int) func([]byte) error {
	switch req := v.(type) {
	case *discoveryv3.DiscoveryRequest:
		return func(b []byte) (err error) {
			req.Node, req.ErrorDetail, err = sotwFields.read(b, most, req)
			trim(req)
			return err
		}
	case *discoveryv3.DeltaDiscoveryRequest:
		return func(b []byte) (err error) {
			req.Node, req.ErrorDetail, err = deltaFields.read(b, most, req)
			trimDelta(req)
			return err
		}
	default:
		return nil
	}
}

// truncateRequest shortens the fields whose length the client controls and that go-control-plane retains until the next
// request. Any field that is retained must be handled here.
func trim(r *discoveryv3.DiscoveryRequest) {
	r.VersionInfo, r.ResponseNonce, r.TypeUrl = sanitize.Clip(r.VersionInfo, maxVersion), sanitize.Clip(r.ResponseNonce, maxNonce), sanitize.Clip(r.TypeUrl, maxTypeURL+1)
	r.ProtoReflect().SetUnknown(nil)
}

// truncateDeltaRequest is like truncateRequest, for delta requests.
func trimDelta(r *discoveryv3.DeltaDiscoveryRequest) {
	r.ResponseNonce, r.TypeUrl = sanitize.Clip(r.ResponseNonce, maxNonce), sanitize.Clip(r.TypeUrl, maxTypeURL+1)
	for name, version := range r.InitialResourceVersions {
		r.InitialResourceVersions[name] = sanitize.Clip(version, maxVersion)
	}
	r.ProtoReflect().SetUnknown(nil)
}

// read decodes b into m, except for the node and the error detail, which it returns. It merges each run of wanted
// fields into m, which is valid because protobuf treats concatenated messages as merged.
func (f fields) read(b []byte, most int, m proto.Message) (n *corev3.Node, refusal *status.Status, err error) {
	proto.Reset(m)
	merge := proto.UnmarshalOptions{Merge: true}
	listed := make(map[protowire.Number]int, len(f.lists))
	rest := 0 // Offset in b of the first byte that has been neither merged nor skipped.
	for at := 0; at < len(b); {
		next, err := nextField(b[at:])
		if err != nil {
			return nil, nil, err
		}
		keep := false
		switch {
		case next.typ != protowire.BytesType:
		case next.num == f.node:
			n, err = readNode(next.bytes(), n)
		case next.num == f.refusal:
			refusal, err = readRefusal(next.bytes(), refusal)
		case slices.Contains(f.lists, next.num):
			listed[next.num]++
			keep = listed[next.num] <= most+1
		default:
			keep = slices.Contains(f.texts, next.num)
		}
		if !keep && at > rest {
			err = errors.Join(err, merge.Unmarshal(b[rest:at], m))
		}
		if err != nil {
			return nil, nil, err
		}
		if at += next.size; !keep {
			rest = at
		}
	}
	return n, refusal, merge.Unmarshal(b[rest:], m)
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

// User agent names of gRPC clients.
const (
	agentGRPC = "gRPC" // The common prefix of "gRPC Go", "gRPC C-core linux Python" and the others.
	agentJava = "gRPC Java"
)

// readNode decodes a node's ID, its locality, rollcall's settings in its metadata and, for gRPC clients, its user
// agent. It merges them into before, which may be nil.
func readNode(b []byte, before *corev3.Node) (*corev3.Node, error) {
	n := before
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
		case f.num == fieldAgent && string(f.bytes()) == agentJava:
			n.UserAgentName = agentJava
		case f.num == fieldAgent && bytes.HasPrefix(f.bytes(), []byte(agentGRPC)):
			n.UserAgentName = agentGRPC
		case f.num == fieldPlace && len(f.bytes()) <= maxPlace:
			if n.Locality == nil {
				n.Locality = new(corev3.Locality)
			}
			if err := (proto.UnmarshalOptions{Merge: true}).Unmarshal(f.bytes(), n.GetLocality()); err != nil {
				return nil, err
			}
		case f.num == fieldMeta:
			if n.Metadata, err = readMetadata(f.bytes(), n.Metadata); err != nil {
				return nil, err
			}
		}
		b = b[f.size:]
	}
	return n, nil
}

// readErrorDetail decodes the code and message of an error detail, and merges them into before, which may be nil.
func readRefusal(b []byte, before *status.Status) (*status.Status, error) {
	s := before
	if s == nil {
		s = &status.Status{}
	}
	for len(b) > 0 {
		f, err := nextField(b)
		if err != nil {
			return nil, err
		}
		switch {
		case f.num == fieldCode && f.typ == protowire.VarintType:
			code, _ := protowire.ConsumeVarint(f.value)
			s.Code = int32(code)
		case f.num == fieldMessage && f.typ == protowire.BytesType:
			if !utf8.Valid(f.bytes()) {
				return nil, errNotUTF8
			}
			s.Message = sanitize.Clip(reasonOf(string(f.bytes())), ledger.MaxDetail)
		}
		b = b[f.size:]
	}
	return s, nil
}
