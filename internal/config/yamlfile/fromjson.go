package yamlfile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"

	"go.yaml.in/yaml/v4"
)

// FromJSON converts a JSON document to YAML with sorted keys. The result means the same in YAML 1.1 and 1.2.
func FromJSON(document []byte) ([]byte, error) {
	var v any
	in := json.NewDecoder(bytes.NewReader(document))
	in.UseNumber()
	if err := in.Decode(&v); err != nil {
		return nil, fmt.Errorf("write yaml: %w", err)
	}
	return yaml.Dump(withExactScalars(v), yaml.WithV4Defaults(), yaml.WithCompactSeqIndent(false),
		yaml.WithLineWidth(-1), yaml.WithQuotePreference(yaml.QuoteDouble))
}

// plainWords matches the strings for which the library decides on quotes. All others get quotes, because YAML readers
// disagree about strings such as ::1, and Parse trims curly quotes and non-breaking spaces from a string that has none.
var plainWords = regexp.MustCompile(`^[A-Za-z][\w./-]*( [\w./-]+)*$`)

// withExactScalars replaces the scalars in a decoded JSON value that might not be read back as they are.
func withExactScalars(v any) any {
	switch v := v.(type) {
	case map[string]any:
		fields := make(map[any]any, len(v))
		for key, value := range v {
			fields[withExactScalars(key)] = withExactScalars(value)
		}
		return fields
	case []any:
		for i, item := range v {
			v[i] = withExactScalars(item)
		}
	case json.Number: // The library writes a json.Number as a string, and the float64 67108864 as 6.7108864e+07.
		return &yaml.Node{Kind: yaml.ScalarNode, Value: v.String()}
	case string:
		if !plainWords.MatchString(v) {
			return quoted(v)
		}
	}
	return v
}

// quoted is a string that is written on one line, in double quotes. Unlike a node, it is sorted when it is a key.
type quoted string

func (s quoted) MarshalYAML() (any, error) {
	return &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Value: string(s)}, nil
}
