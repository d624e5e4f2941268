package yamlfile

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
)

// jsonReader reads valid JSON into YAML nodes. A YAML parser cannot do that, because it rejects surrogate pairs, long keys
// and some control characters, and takes U+2028 in a string for a line break.
type jsonReader struct {
	text    []byte
	decoder *json.Decoder
	offset  int64 // Where the latest token ends.
	line    int   // The line of that token.
}

func parseJSON(text []byte) (*yaml.Node, error) {
	r := jsonReader{text: text, decoder: json.NewDecoder(bytes.NewReader(text)), line: 1}
	r.decoder.UseNumber()
	return r.readValue()
}

func (r *jsonReader) readToken() (json.Token, error) {
	token, err := r.decoder.Token()
	r.line += bytes.Count(r.text[r.offset:r.decoder.InputOffset()], []byte("\n"))
	r.offset = r.decoder.InputOffset()
	return token, err
}

func (r *jsonReader) readValue() (*yaml.Node, error) {
	token, err := r.readToken()
	if err != nil {
		return nil, err
	}
	n := &yaml.Node{Kind: yaml.ScalarNode, Line: r.line}
	switch token := token.(type) {
	case json.Delim:
		n.Kind = yaml.SequenceNode
		if token == '{' {
			n.Kind = yaml.MappingNode
		}
		return n, r.readContent(n)
	case string:
		n.Value, n.Tag, n.Style = token, "!!str", yaml.DoubleQuotedStyle
	case nil:
		n.Value, n.Tag = "null", "!!null"
	case bool:
		n.Value, n.Tag = strconv.FormatBool(token), "!!bool"
	case json.Number:
		n.Value, n.Tag = token.String(), "!!int"
		if strings.ContainsAny(n.Value, ".eE") {
			n.Tag = "!!float"
		}
	}
	return n, nil
}

// readContent reads the rest of an array or an object, including the closing bracket.
func (r *jsonReader) readContent(n *yaml.Node) error {
	for r.decoder.More() {
		value, err := r.readValue()
		if err != nil {
			return err
		}
		n.Content = append(n.Content, value)
	}
	_, err := r.readToken()
	return err
}

// jsonEnd returns the offset at which the JSON object at the start of text ends, or 0 if there is none.
func jsonEnd(text []byte) int {
	var object map[string]json.RawMessage
	d := json.NewDecoder(bytes.NewReader(text))
	if d.Decode(&object) != nil {
		return 0
	}
	return int(d.InputOffset())
}
