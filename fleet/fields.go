package fleet

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// knownFields lists the JSON keys of wireMember and of the extra settings.
var knownFields = func() []string {
	var names []string
	for _, f := range reflect.VisibleFields(reflect.TypeFor[wireMember]()) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); !f.Anonymous {
			names = append(names, name)
		}
	}
	for _, setting := range httpSettings {
		if setting.key != "" {
			names = append(names, setting.key)
		}
	}
	return names
}()

// otherFields returns the fields of a valid JSON object that wireMember does not have: the extra settings, and the raw
// text of the unknown fields. Those come from a later version, and are kept because the member's signature covers them.
//
// It rejects input that two decoders could interpret differently: a duplicate key (encoding/json uses the last value),
// or a known key in a different case (encoding/json matches keys case-insensitively).
func otherFields(object []byte) (extras HTTPSettings, unknownText string, err error) {
	var unknown []string
	err = eachField(object, func(name string, field, value []byte) error {
		if !slices.Contains(knownFields, name) {
			unknown = append(unknown, string(field))
			i := slices.IndexFunc(knownFields, func(known string) bool { return strings.EqualFold(known, name) })
			if i >= 0 {
				return fmt.Errorf("field %q differs from %q only in case", name, knownFields[i])
			}
		}
		// The key "k" holds the tags, which are checked for duplicates too. Tags of any other JSON type are rejected
		// later.
		if name == "k" && value[0] == '{' {
			return eachField(value, func(string, []byte, []byte) error { return nil })
		}
		return decodeExtraSetting(&extras, name, value)
	})
	return extras, strings.Join(unknown, ","), err
}

const jsonSpace = " \t\r\n"

// eachField calls yield for each field of a valid JSON object, with the key, the raw text of the whole field, and the
// raw value. It returns an error for a duplicate key.
func eachField(object []byte, yield func(name string, field, value []byte) error) error {
	seen := make([]string, 0, len(knownFields))
	rest := bytes.TrimLeft(object, jsonSpace)[1:]
	for {
		rest = bytes.TrimLeft(rest, ","+jsonSpace)
		if rest[0] == '}' {
			return nil
		}
		quotedKey := rest[:valueEnd(rest)]
		value := bytes.TrimLeft(rest[len(quotedKey):], ":"+jsonSpace)
		start := len(rest) - len(value)
		end := start + valueEnd(value)
		name, err := unquote(quotedKey)
		switch {
		case err != nil:
			return err
		case slices.Contains(seen, name):
			return fmt.Errorf("field %q occurs twice", name)
		}
		seen = append(seen, name)
		if err := yield(name, rest[:end], rest[start:end]); err != nil {
			return err
		}
		rest = rest[end:]
	}
}

// valueEnd returns the length of the JSON value at the start of b, which must be part of a valid JSON document.
func valueEnd(b []byte) int {
	depth, inString := 0, false
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case inString && c == '\\':
			i++
		case c == '"':
			inString = !inString
			if !inString && depth == 0 {
				return i + 1
			}
		case inString:
		case c == '{' || c == '[':
			depth++
		case c == '}' || c == ']':
			if depth--; depth == 0 {
				return i + 1
			}
			if depth < 0 { // This bracket closes the enclosing value.
				return i
			}
		case depth == 0 && strings.IndexByte(",:"+jsonSpace, c) >= 0:
			return i
		}
	}
	return len(b)
}

func unquote(b []byte) (string, error) {
	if bytes.IndexByte(b, '\\') < 0 {
		return string(b[1 : len(b)-1]), nil
	}
	var s string
	err := json.Unmarshal(b, &s)
	return s, err
}
