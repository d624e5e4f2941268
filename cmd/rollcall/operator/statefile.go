package operator

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/config/textfile"
	"github.com/rollcall-fleet/rollcall/internal/config/yamlfile"
)

const (
	maxStateBytes  = 1 << 20 // The largest request body that the server accepts.
	maxDepth       = 20      // The deepest nesting of values. A valid file needs 7 levels.
	maxShownErrors = 100     // The largest number of validation errors to print.
)

// stateFile is a YAML file that lists the desired overrides for `rollcall apply`, together with its JSON form. The
// server validates the JSON and identifies each error by a JSON pointer, which stateFile maps back to a line of the
// YAML.
type stateFile struct {
	path string
	root *yaml.Node
	json json.RawMessage
}

// readStateFile reads the file at path, or stdin if path is "-".
func readStateFile(path string, stdin io.Reader) (*stateFile, error) {
	root, err := cli.ReadYAML(path, stdin)
	if err != nil {
		return nil, err
	}
	if root.Kind != yaml.MappingNode {
		return nil, cli.FileError(path,
			yamlfile.ErrorAt(root, "want services, routes or hosts, such as services: {web: {near: zone}}"))
	}
	var b bytes.Buffer
	if err := encodeJSON(&b, root, "", "", 0); err != nil {
		return nil, cli.FileError(path, err)
	}
	return &stateFile{path, root, b.Bytes()}, nil
}

// stringFields are the fields whose values are always strings, even if they look like a number or a boolean.
var stringFields = append([]string{"state", "reason", "until", "for", "tag", "service", "ip_address"}, settingNames...)

// isStringField reports whether a field always holds a string. name is the field's key, and parent is the key of the
// enclosing field. All tags are strings, except canary and load_balancing_weight.
func isStringField(parent, name string) bool {
	if parent == "services" || parent == "shares" { // These keys are chosen by users and have numeric values.
		return false
	}
	isStringTag := parent == "tags" && name != "canary" && name != "load_balancing_weight"
	hasStringParent := parent == "selector" || parent == "routes"
	return isStringTag || hasStringParent || slices.Contains(stringFields, name)
}

// encodeJSON writes the YAML value n as JSON. name is its key, and parent is the key of the enclosing field. Keys and
// string fields keep their spelling, so that "off" does not become false and "1.10" does not become 1.1.
func encodeJSON(b *bytes.Buffer, n *yaml.Node, parent, name string, depth int) error {
	n = yamlfile.Resolve(n)
	switch {
	case b.Len() > maxStateBytes:
		return yamlfile.ErrorAt(n, "the file is longer than %d bytes as JSON", maxStateBytes)
	case depth > maxDepth:
		return yamlfile.ErrorAt(n, "values are nested more than %d levels deep", maxDepth)
	case n.Kind == yaml.ScalarNode:
		b.Write(scalarJSON(n, isStringField(parent, name)))
		return nil
	case n.Kind == yaml.SequenceNode:
		b.WriteByte('[')
		for i, v := range n.Content {
			if i > 0 {
				b.WriteByte(',')
			}
			if err := encodeJSON(b, v, name, "", depth+1); err != nil {
				return err
			}
		}
		b.WriteByte(']')
		return nil
	}
	b.WriteByte('{')
	for field, v := range yamlfile.Fields(n) {
		if field != yamlfile.Resolve(n.Content[0]) { // A comma precedes every field but the first.
			b.WriteByte(',')
		}
		b.Write(append(stringJSON(field.Value), ':'))
		if err := encodeJSON(b, v, name, field.Value, depth+1); err != nil {
			return err
		}
	}
	b.WriteByte('}')
	return nil
}

func scalarJSON(n *yaml.Node, isString bool) []byte {
	tag := n.ShortTag()
	isBoolOrNumber := tag == "!!bool" || tag == "!!int" || tag == "!!float"
	literal := []byte(strings.ToLower(n.Value)) // Unlike JSON, YAML also has True and TRUE.
	switch {
	case tag == "!!null":
		return []byte("null")
	case !isString && isBoolOrNumber && json.Valid(literal):
		return literal
	}
	return stringJSON(n.Value)
}

func stringJSON(s string) []byte {
	b, _ := json.Marshal(s) // Marshalling a string cannot fail.
	return b
}

// lineOf returns the line of the value at a JSON pointer or, if that value does not exist, of its nearest ancestor.
func (file *stateFile) lineOf(pointer string) int {
	n, line := file.root, file.root.Line
	for token := range strings.SplitSeq(strings.TrimPrefix(pointer, "/"), "/") {
		token = strings.NewReplacer("~1", "/", "~0", "~").Replace(token) // The escapes of RFC 6901.
		next := -1
		switch n = yamlfile.Resolve(n); n.Kind {
		case yaml.MappingNode:
			for i := 0; i+1 < len(n.Content); i += 2 {
				if yamlfile.Resolve(n.Content[i]).Value == token { // If a key is duplicated, the last one wins.
					next, line = i+1, n.Content[i].Line
				}
			}
		case yaml.SequenceNode:
			if i, err := strconv.Atoi(token); err == nil && i >= 0 && i < len(n.Content) {
				next, line = i, n.Content[i].Line
			}
		}
		if next < 0 {
			break
		}
		n = n.Content[next]
	}
	return line
}

// withLineNumbers turns the server's validation errors into a usage error that gives the file and line of each. It
// returns other errors unchanged.
func (file *stateFile) withLineNumbers(err error) error {
	p, ok := errors.AsType[*client.Problem](err)
	if !ok || len(p.Errors) == 0 {
		return err
	}
	errs := make([]*textfile.LineError, len(p.Errors))
	for i, m := range p.Errors {
		errs[i] = &textfile.LineError{Line: file.lineOf(m.Pointer), Err: errors.New(m.Detail)}
	}
	slices.SortStableFunc(errs, func(a, b *textfile.LineError) int { return a.Line - b.Line })
	var shown []error
	for _, e := range errs[:min(len(errs), maxShownErrors)] {
		shown = append(shown, cli.FileError(file.path, e))
	}
	if more := len(errs) - maxShownErrors; more > 0 {
		shown = append(shown, fmt.Errorf("and %d more", more))
	}
	return cli.Usage(errors.Join(shown...))
}
