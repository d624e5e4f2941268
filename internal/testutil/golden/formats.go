package golden

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

// Codec is the encoder that writes a format, and the decoder that reads it back.
type Codec struct {
	Marshal   func(v any) ([]byte, error)
	Unmarshal func(data []byte, v any) error // Nil if only other software reads the format.
}

// JSON is the codec of the standard library.
var JSON = Codec{Marshal: json.Marshal, Unmarshal: json.Unmarshal}

// Formats compares the encoding of each sample's type with the golden file. Only the type of a sample matters.
//
// The file has two lines for each type: a value with every exported field set, and the zero value, which shows the
// fields that are omitted when empty. The fields are set by reflection, so a new field changes the file without anyone
// having to remember it. The first line must also survive being decoded and encoded again.
//
// Every encoded field must have an explicit name in its tag.
func Formats(t testing.TB, path string, codec Codec, samples ...any) {
	t.Helper()
	var blocks []string
	for _, sample := range samples {
		typ := reflect.TypeOf(sample)
		for _, field := range unnamedFields(typ, make(map[reflect.Type]bool)) {
			t.Errorf("%s has no name in its json tag: add one, so that renaming the field cannot change the format",
				field)
		}
		full := reflect.New(typ)
		if err := fill(full.Elem(), "value", nil); err != nil {
			t.Fatalf("fill %s: %v", typ, err)
		}
		encoded := encode(t, codec, full)
		if codec.Unmarshal != nil {
			checkRoundTrip(t, codec, typ, encoded)
		}
		blocks = append(blocks, encoded+"\n"+encode(t, codec, reflect.New(typ))+"\n")
	}
	Check(t, path, strings.Join(blocks, "\n"))
}

func checkRoundTrip(t testing.TB, codec Codec, typ reflect.Type, encoded string) {
	t.Helper()
	decoded := reflect.New(typ)
	if err := codec.Unmarshal([]byte(encoded), decoded.Interface()); err != nil {
		t.Errorf("decode %s from %s: %v", typ, encoded, err)
	} else if again := encode(t, codec, decoded); again != encoded {
		t.Errorf("%s changes when it is decoded and encoded again: from %s to %s", typ, encoded, again)
	}
}

func encode(t testing.TB, codec Codec, pointer reflect.Value) string {
	t.Helper()
	encoded, err := codec.Marshal(pointer.Interface())
	if err != nil {
		t.Fatalf("encode %s: %v", pointer.Type().Elem(), err)
	}
	return string(bytes.TrimSuffix(encoded, []byte("\n")))
}
