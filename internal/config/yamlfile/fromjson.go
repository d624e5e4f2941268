package yamlfile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
)

// FromJSON returns a JSON document as YAML, with the keys in order. Readers of YAML 1.1 and of 1.2 read the same.
func FromJSON(document []byte) ([]byte, error) {
	var v any
	in := json.NewDecoder(bytes.NewReader(document))
	in.UseNumber() // as it is written
	if err := in.Decode(&v); err != nil {
		return nil, fmt.Errorf("write yaml: %w", err)
	}
	return append(bytes.TrimLeft(appendYAML(nil, v, "\n"), " \n"), '\n'), nil
}

// appendYAML adds v behind a colon or a dash. Each of its lines begins with line.
func appendYAML(b []byte, v any, line string) []byte {
	switch v := v.(type) {
	case map[string]any:
		if len(v) == 0 {
			return append(b, " {}"...)
		}
		for _, key := range slices.Sorted(maps.Keys(v)) {
			b = append(append(append(b, line...), quoted(key)...), ':')
			b = appendYAML(b, v[key], line+"  ")
		}
		return b
	case []any:
		if len(v) == 0 {
			return append(b, " []"...)
		}
		for _, one := range v {
			b = append(append(b, line...), '-')
			entry := appendYAML(nil, one, line+"  ")
			b = append(append(b, ' '), bytes.TrimLeft(entry, " \n")...)
		}
		return b
	case string:
		return append(append(b, ' '), quoted(v)...)
	default:
		return fmt.Appendf(b, " %v", orNull(v))
	}
}

func orNull(v any) any {
	if v == nil {
		return "null"
	}
	return v
}

// What needs no quotes, whichever version of YAML a reader has: in YAML 1.1 on, yes and y are no texts.
var (
	words = regexp.MustCompile(`^[A-Za-z][\w./-]*( [\w./-]+)*$`)
	other = regexp.MustCompile(`^(?i:y|n|yes|no|on|off|true|false|null)$`)
)

// quoted writes a text, with the escapes that Go and YAML share.
func quoted(s string) string {
	if words.MatchString(s) && !other.MatchString(s) {
		return s
	}
	return strconv.QuoteToGraphic(s)
}
