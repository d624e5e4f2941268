// Package yamlfile reads YAML, and so JSON, that people write. Texts stay as they are written, so that no, 007 and
// 1.10 do, and each value has its line. What is wrong with a file is a *textfile.LineError in plain words.
package yamlfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"

	"go.yaml.in/yaml/v4"

	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/config/textfile"
)

// maxValues bounds how many values a file has, each counted as often as an alias stands for it: 4 MiB have no more without one.
const maxValues = 4 << 20

// ErrDocuments says that a file has more than one document.
var ErrDocuments = errors.New("a second document begins here: want one in a file")

// Parse returns the value in a file; an empty mapping where it has none. With ErrDocuments it returns the first one, too.
func Parse(file []byte) (*yaml.Node, error) {
	text, err := textfile.Decode(file)
	if err != nil {
		return nil, err
	}
	text = plainSpaces(text)
	root, err := first(text)
	if e, ok := errors.AsType[*yaml.LoadError](err); ok && e.Message == gluedComment {
		text = glued.ReplaceAll(text, []byte("$1 #"))
		root, err = first(text)
	}
	if end := jsonEnd(text); err != nil && root == nil && end > 0 {
		if root, _ = first(text[:end]); root != nil {
			err = second(1+bytes.Count(text[:end], []byte("\n")), fmt.Errorf("%w: %w", ErrDocuments, explain(text, err).Err))
		}
	}
	if err != nil && !errors.Is(err, ErrDocuments) {
		return nil, explain(text, err)
	}
	if _, wrong := (cleaner{}).clean(root); wrong != nil {
		return nil, wrong
	}
	return root, err
}

// jsonEnd returns where the object ends with which text begins, and 0 if it does not begin with one.
func jsonEnd(text []byte) int {
	var object map[string]json.RawMessage
	d := json.NewDecoder(bytes.NewReader(text))
	if d.Decode(&object) != nil {
		return 0
	}
	return int(d.InputOffset())
}

// first returns the value of the first document that has one.
func first(text []byte) (root *yaml.Node, err error) {
	documents, err := yaml.NewLoader(bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	for {
		var d yaml.Node
		switch err := documents.Load(&d); {
		case errors.Is(err, io.EOF):
			return cmp.Or(root, &yaml.Node{Kind: yaml.MappingNode, Line: 1}), nil
		case err != nil && root == nil:
			return nil, err
		case err != nil:
			e := explain(text, err)
			return root, second(e.Line, fmt.Errorf("%w: %w", ErrDocuments, e.Err))
		case IsNull(&d): // comments alone, or a line --- at the end
		case root != nil:
			return root, second(Value(&d).Line, ErrDocuments)
		default:
			root = Value(&d)
		}
	}
}

// second is the error about a further document. Earlier releases read the first one of policies alone, so a server with such a
// file has to start.
func second(line int, err error) error {
	return &reload.Incomplete{Err: &textfile.LineError{Line: line, Err: err}}
}

// Value returns the value that a document has, or that an alias stands for.
func Value(n *yaml.Node) *yaml.Node {
	switch {
	case n.Kind == yaml.AliasNode:
		return n.Alias
	case n.Kind == yaml.DocumentNode && len(n.Content) > 0:
		return n.Content[0]
	}
	return n
}

// IsNull reports whether nothing is given.
func IsNull(n *yaml.Node) bool {
	n = Value(n)
	return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" || n.Kind == yaml.DocumentNode
}

// Fields returns the names and values of a mapping, in their order.
func Fields(n *yaml.Node) iter.Seq2[*yaml.Node, *yaml.Node] {
	return func(yield func(name, value *yaml.Node) bool) {
		for i := 0; i+1 < len(n.Content); i += 2 {
			if !yield(Value(n.Content[i]), Value(n.Content[i+1])) {
				return
			}
		}
	}
}

// Texts returns the texts of a list; false for what is none.
func Texts(n *yaml.Node) (texts []*yaml.Node, ok bool) {
	if n = Value(n); n.Kind != yaml.SequenceNode {
		return nil, false
	}
	for _, v := range n.Content {
		if v = Value(v); v.Kind != yaml.ScalarNode {
			return nil, false
		}
		texts = append(texts, v)
	}
	return texts, true
}

// List is a name, and the texts that it stands for.
type List struct {
	Name  *yaml.Node
	Texts []*yaml.Node
}

// entries returns the texts of a list, and one that is none: !web, which YAML takes for a tag, or web: in brackets. Earlier
// releases read past these, so that a server with such a file has to start.
func entries(n *yaml.Node) (texts []*yaml.Node, odd *yaml.Node, ok bool) {
	if n.Kind != yaml.SequenceNode {
		return nil, nil, false
	}
	for _, v := range n.Content {
		switch v = Value(v); {
		case v.Kind == yaml.ScalarNode && (v.Value != "" || v.Style&yaml.TaggedStyle == 0):
			texts = append(texts, v)
		case v.Kind == yaml.ScalarNode, v.Kind == yaml.MappingNode && len(v.Content) == 2 && IsNull(v.Content[1]):
			odd = v
		default:
			return nil, nil, false
		}
	}
	return texts, odd, true
}

// Lists reads a file of names with a list of texts each, such as a policy; of says of what, with an example. What it returns with
// a reload.Incomplete error can be used.
func Lists(file []byte, of string) ([]List, error) {
	root, err := Parse(file)
	if root == nil {
		return nil, err
	}
	if root.Kind != yaml.MappingNode {
		return nil, Wrong(root, "want names with lists of %s", of)
	}
	var lists []List
	lines := make(map[string]int)
	for name, value := range Fields(root) {
		texts, odd, ok := entries(value)
		if !ok && !IsNull(value) {
			return nil, Wrong(name, "%q wants a list of %s", name.Value, of)
		}
		if odd != nil && err == nil {
			err = &reload.Incomplete{Err: Wrong(odd, "%q has a value with a ! before it or a colon behind it, which stands for nothing: want %s", name.Value, of)}
		}
		if line := lines[name.Value]; line > 0 {
			return nil, Wrong(name, "%q is given twice, first in line %d", name.Value, line)
		}
		lines[name.Value] = name.Line
		lists = append(lists, List{name, texts})
	}
	return lists, err
}

// Wrong returns a mistake in the line of n.
func Wrong(n *yaml.Node, format string, args ...any) error {
	return &textfile.LineError{Line: n.Line, Err: fmt.Errorf(format, args...)}
}
