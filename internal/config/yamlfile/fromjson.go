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

// FromJSON converts a JSON document to YAML with sorted keys. The result means the same in YAML 1.1 and 1.2.
func FromJSON(document []byte) ([]byte, error) {
	var v any
	in := json.NewDecoder(bytes.NewReader(document))
	in.UseNumber() // Keep numbers exactly as written.
	if err := in.Decode(&v); err != nil {
		return nil, fmt.Errorf("write yaml: %w", err)
	}
	return append(bytes.TrimLeft(appendYAML(nil, v, "\n"), " \n"), '\n'), nil
}

// appendYAML appends v to b as the value of a key or a list item. The caller writes the colon or dash before it. Each
// line starts with indent, which includes the newline.
func appendYAML(b []byte, v any, indent string) []byte {
	switch v := v.(type) {
	case map[string]any:
		if len(v) == 0 {
			return append(b, " {}"...)
		}
		for _, key := range slices.Sorted(maps.Keys(v)) {
			b = append(append(append(b, indent...), quoteIfNeeded(key)...), ':')
			b = appendYAML(b, v[key], indent+"  ")
		}
		return b
	case []any:
		if len(v) == 0 {
			return append(b, " []"...)
		}
		for _, item := range v {
			b = append(append(b, indent...), '-')
			entry := appendYAML(nil, item, indent+"  ")
			b = append(append(b, ' '), bytes.TrimLeft(entry, " \n")...)
		}
		return b
	case string:
		return append(append(b, ' '), quoteIfNeeded(v)...)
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

// A string needs no quotes if it matches plainScalar and not reservedWord. YAML 1.1 reads words such as on, yes and y
// as booleans.
var (
	plainScalar  = regexp.MustCompile(`^[A-Za-z][\w./-]*( [\w./-]+)*$`)
	reservedWord = regexp.MustCompile(`^(?i:y|n|yes|no|on|off|true|false|null)$`)
)

// quoteIfNeeded formats s as a YAML string, using only the escapes that Go and YAML share.
func quoteIfNeeded(s string) string {
	if plainScalar.MatchString(s) && !reservedWord.MatchString(s) {
		return s
	}
	return strconv.QuoteToGraphic(s)
}
