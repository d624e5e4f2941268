package xds

import (
	"encoding/json"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

const (
	metadataKey        = "rollcall" // The key in a node's metadata that holds its settings for rollcall.
	maxMetadataBytes   = envoyconfig.MaxNodeSettingsBytes
	fieldStructEntries = protowire.Number(1) // The map entries of a google.protobuf.Struct.
	fieldMapKey        = protowire.Number(1) // The key of a map entry.
)

// readMetadata extracts rollcall's settings from a node's encoded metadata, and adds them to mergeInto, which may be
// nil. It skips all other keys, where users often store a lot of data.
func readMetadata(b []byte, mergeInto *structpb.Struct) (*structpb.Struct, error) {
	ours := mergeInto
	for len(b) > 0 {
		entry, err := nextField(b)
		if err != nil {
			return nil, err
		}
		isMapEntry := entry.num == fieldStructEntries && entry.typ == protowire.BytesType
		if isMapEntry && entry.size <= maxMetadataBytes && mapEntryKey(entry.bytes()) == metadataKey {
			if ours == nil {
				ours = new(structpb.Struct)
			}
			if err := (proto.UnmarshalOptions{Merge: true}).Unmarshal(b[:entry.size], ours); err != nil {
				return nil, err
			}
		}
		b = b[entry.size:]
	}
	return ours, nil
}

// pollMetadata decodes the settings that apply to polls from a REST client's node metadata. It ignores
// everything else, however malformed, because that is not meant for rollcall.
type pollMetadata struct{ *structpb.Struct }

// UnmarshalJSON implements json.Unmarshaler.
func (m *pollMetadata) UnmarshalJSON(b []byte) error {
	var read struct {
		Rollcall struct {
			EndpointMetadata json.RawMessage `json:"endpoint_metadata"`
			HostName         json.RawMessage `json:"hostname"`
			ContainerNames   json.RawMessage `json:"container_names"`
			OneStep          json.RawMessage `json:"one_step"`
			Public           json.RawMessage `json:"public"`
		} `json:"rollcall"`
	}
	if json.Unmarshal(b, &read) != nil {
		return nil
	}
	fields := make(map[string]*structpb.Value)
	for key, raw := range map[string]json.RawMessage{
		settingEndpointMetadata:        read.Rollcall.EndpointMetadata,
		envoyconfig.NodeHostName:       read.Rollcall.HostName,
		envoyconfig.NodeContainerNames: read.Rollcall.ContainerNames,
		envoyconfig.NodeOneStep:        read.Rollcall.OneStep,
		envoyconfig.NodePublic:         read.Rollcall.Public,
	} {
		if value := new(structpb.Value); len(raw) <= maxMetadataBytes && protojson.Unmarshal(raw, value) == nil {
			fields[key] = value
		}
	}
	if len(fields) == 0 {
		return nil
	}
	ours := structpb.NewStructValue(&structpb.Struct{Fields: fields})
	m.Struct = &structpb.Struct{Fields: map[string]*structpb.Value{metadataKey: ours}}
	return nil
}

// nodeSetting returns one of rollcall's settings from a node's metadata, or nil if it is not set.
func nodeSetting(node *corev3.Node, key string) *structpb.Value {
	return node.GetMetadata().GetFields()[metadataKey].GetStructValue().GetFields()[key]
}

// deleteNodeSettings removes settings that have already been read, to save memory, because a stream retains its node.
func deleteNodeSettings(node *corev3.Node, keys ...string) {
	fields := node.GetMetadata().GetFields()[metadataKey].GetStructValue().GetFields()
	for _, key := range keys {
		delete(fields, key)
	}
	if node != nil && len(fields) == 0 {
		node.Metadata = nil
	}
}

// The node settings that describe a client's clusters.
const (
	// The clusters' panic threshold: the percentage of healthy endpoints below which Envoy uses unhealthy ones too.
	settingPanicThreshold = "panic_threshold"
	// The keys of endpoint metadata that the clusters use, so that the server can omit the rest. Each is a key in the
	// "envoy.lb" metadata, such as a tag's name, or "id" for the endpoint's ID in the "rollcall" metadata.
	settingEndpointMetadata = "endpoint_metadata"
)

// hasPanicDisabled reports whether a node declares that its clusters have a panic threshold of 0.
func hasPanicDisabled(node *corev3.Node) bool {
	v := nodeSetting(node, settingPanicThreshold)
	_, number := v.GetKind().(*structpb.Value_NumberValue)
	return number && v.GetNumberValue() == 0
}

// mapEntryKey returns the key of an encoded map entry, or "" if the entry is malformed.
func mapEntryKey(b []byte) (key string) {
	for len(b) > 0 {
		f, err := nextField(b)
		if err != nil {
			return ""
		}
		if f.num == fieldMapKey && f.typ == protowire.BytesType {
			key = string(f.bytes())
		}
		b = b[f.size:]
	}
	return key
}
