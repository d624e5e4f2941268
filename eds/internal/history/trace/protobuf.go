package trace

import (
	"encoding/hex"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
)

// message is an encoded protobuf message. The field numbers in this file are those of opentelemetry/proto/trace/v1/trace.proto
// and common/v1/common.proto, whose generated code would be larger than this package.
type message []byte

func (m message) withBytes(field protowire.Number, value []byte) message {
	return protowire.AppendBytes(protowire.AppendTag(m, field, protowire.BytesType), value)
}

func (m message) withString(field protowire.Number, value string) message {
	return m.withBytes(field, []byte(value))
}

func (m message) withVarint(field protowire.Number, value uint64) message {
	return protowire.AppendVarint(protowire.AppendTag(m, field, protowire.VarintType), value)
}

// withID adds an ID that newID has returned.
func (m message) withID(field protowire.Number, id string) message {
	decoded, _ := hex.DecodeString(id)
	return m.withBytes(field, decoded)
}

// withTime adds a time that unixNanoString has returned.
func (m message) withTime(field protowire.Number, unixNano string) message {
	n, _ := strconv.ParseUint(unixNano, 10, 64)
	return protowire.AppendFixed64(protowire.AppendTag(m, field, protowire.Fixed64Type), n)
}

func (m message) withAttributes(field protowire.Number, attributes []attribute) message {
	const key, value = 1, 2
	const stringValue, intValue = 1, 3
	for _, a := range attributes {
		anyValue := message{}.withString(stringValue, a.Value["stringValue"])
		if n, err := strconv.ParseUint(a.Value["intValue"], 10, 64); err == nil {
			anyValue = message{}.withVarint(intValue, n)
		}
		m = m.withBytes(field, message{}.withString(key, a.Key).withBytes(value, anyValue))
	}
	return m
}

func (s span) toProtobuf() message {
	const traceID, spanID, parentID, name, kind, start, end, attributes = 1, 2, 4, 5, 6, 7, 8, 9
	return message{}.
		withID(traceID, s.Trace).
		withID(spanID, s.ID).
		withID(parentID, s.Parent).
		withString(name, s.Name).
		withVarint(kind, spanKindInternal).
		withTime(start, s.Start).
		withTime(end, s.End).
		withAttributes(attributes, s.Attributes)
}

// encodeProtobuf returns an ExportTraceServiceRequest.
func encodeProtobuf(resource []attribute, spans []span) []byte {
	const requestResourceSpans, resourceField, scopeSpansField = 1, 1, 2
	const resourceAttributes, scopeField, scopeNameField, spansField = 1, 1, 1, 2
	scopeSpans := message{}.withBytes(scopeField, message{}.withString(scopeNameField, scopeName))
	for _, s := range spans {
		scopeSpans = scopeSpans.withBytes(spansField, s.toProtobuf())
	}
	resourceSpans := message{}.
		withBytes(resourceField, message{}.withAttributes(resourceAttributes, resource)).
		withBytes(scopeSpansField, scopeSpans)
	return message{}.withBytes(requestResourceSpans, resourceSpans)
}
