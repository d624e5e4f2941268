package client

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
)

// decode reads all events of a stream.
func decode(r io.Reader) (events []Event, err error) {
	for d := newDecoder(r); ; {
		e, err := d.next()
		if err != nil {
			return events, err
		}
		events = append(events, e)
	}
}

func TestServerSentEventsAreDecodedAccordingToTheStandard(t *testing.T) {
	for name, tt := range map[string]struct {
		stream string
		want   []Event
	}{
		"an event":                     {"id: 1\nevent: member\ndata: {}\n\n", []Event{{"1", "member", []byte("{}")}}},
		"lines of data":                {"data: a\ndata: b\n\n", []Event{{"", "", []byte("a\nb")}}},
		"only one space is stripped":   {"data:  a\n\n", []Event{{"", "", []byte(" a")}}},
		"no space at all":              {"data:a\n\n", []Event{{"", "", []byte("a")}}},
		"a field without a value":      {"data\n\n", []Event{{"", "", nil}}},
		"a comment":                    {": hello\n\ndata: a\n\n", []Event{{"", "", []byte("a")}}},
		"an unknown field":             {"retry: 1\nfoo: x\ndata: a\n\n", []Event{{"", "", []byte("a")}}},
		"the id carries over":          {"id: 7\ndata: a\n\ndata: b\n\n", []Event{{"7", "", []byte("a")}, {"7", "", []byte("b")}}},
		"the name does not carry over": {"event: x\n\ndata: b\n\n", []Event{{"", "", []byte("b")}}},
		"an id with NUL is ignored":    {"id: 1\x002\ndata: a\n\n", []Event{{"", "", []byte("a")}}},
		"CR ends a line":               {"id: 1\rdata: a\r\r", []Event{{"1", "", []byte("a")}}},
		"CR LF ends a line":            {"id: 1\r\ndata: a\r\n\r\n", []Event{{"1", "", []byte("a")}}},
		"a byte order mark":            {"\ufeffdata: a\n\n", []Event{{"", "", []byte("a")}}},
		"a truncated event":            {"data: a\n\ndata: b\n", []Event{{"", "", []byte("a")}}},
		"an event without data":        {"id: 3\nevent: x\n\n", nil},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := decode(strings.NewReader(tt.stream))
			if !reflect.DeepEqual(got, tt.want) || !errors.Is(err, io.EOF) {
				t.Errorf("%q is decoded as %+v, %v, want this case's events and EOF", tt.stream, got, err)
			}
		})
	}
}

func TestDecoderRejectsAnEventOverTheSizeLimit(t *testing.T) {
	for name, repeated := range map[string]string{"a line": "x", "lines": "data: x\n"} {
		t.Run(name, func(t *testing.T) {
			stream := strings.NewReader(strings.Repeat(repeated, 2*maxEventBytes/len(repeated)))
			if _, err := decode(stream); err == nil || errors.Is(err, io.EOF) {
				t.Errorf("got %v, want an error before the end of the stream", err)
			}
		})
	}
}

// FuzzDecoder checks that events do not depend on how the network splits a stream, and that
// decoded events can be encoded and decoded again.
func FuzzDecoder(f *testing.F) {
	f.Add([]byte("id: 1\nevent: member\ndata: {}\n\n"))
	f.Add([]byte("\ufeff:\r\rdata:a\r\ndata\r\r\nid:\x00\n\n"))
	f.Fuzz(func(t *testing.T, stream []byte) {
		whole, err := decode(bytes.NewReader(stream))
		pieces, err2 := decode(iotest.OneByteReader(bytes.NewReader(stream)))
		if !reflect.DeepEqual(whole, pieces) || !errors.Is(err, io.EOF) || !errors.Is(err2, io.EOF) {
			t.Fatalf("decoding at once gives %+v, %v, and byte by byte %+v, %v, want the same events and EOF",
				whole, err, pieces, err2)
		}
		var again bytes.Buffer
		for _, e := range whole {
			if bytes.ContainsAny(e.Data, "\r") || strings.ContainsAny(e.ID+e.Name, "\r\n") {
				t.Fatalf("the decoded event %+v contains a line terminator", e)
			}
			again.WriteString("id: " + e.ID + "\nevent: " + e.Name + "\n")
			for line := range bytes.SplitSeq(e.Data, []byte("\n")) {
				again.WriteString("data: " + string(line) + "\n")
			}
			again.WriteString("\n")
		}
		if got, _ := decode(&again); !reflect.DeepEqual(got, whole) {
			t.Fatalf("after a round trip the events are %+v, want %+v", got, whole)
		}
	})
}
