package api

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/util/spelling"
)

func pointer(at jsontext.Pointer, name string) jsontext.Pointer { return at.AppendToken(name) }

// maxMistakes limits how many are looked for: a body may have a hundred thousand.
const maxMistakes = 1000

func (r *stateReader) wrong(at jsontext.Pointer, err error) {
	if len(r.mistakes) < maxMistakes {
		r.mistakes = append(r.mistakes, client.Mistake{Pointer: string(at), Detail: err.Error()})
	}
}

// enough reports whether the state is refused, whatever follows.
func (r *stateReader) enough() bool { return len(r.mistakes) == maxMistakes || len(r.wanted) > r.most }

func noNames(at jsontext.Pointer) error {
	return fmt.Errorf("want names %s, and for each a colon and its fields", below(at))
}

// below says where something is missing. The name shows a line whose indentation makes another value of it than was meant.
func below(at jsontext.Pointer) string {
	if name := at.LastToken(); strings.Trim(name, "0123456789") != "" {
		return fmt.Sprintf("below %.100q", name)
	}
	return "here" // in a list
}

// each returns the fields of a JSON object with names of any kind in their order, until there are enough.
func (r *stateReader) each(at jsontext.Pointer, v jsontext.Value) iter.Seq2[string, jsontext.Value] {
	return func(yield func(string, jsontext.Value) bool) {
		if v == nil || isNull(v) {
			return
		}
		d := jsontext.NewDecoder(bytes.NewReader(v))
		if d.PeekKind() != '{' {
			r.wrong(at, noNames(at))
			return
		}
		_, _ = d.ReadToken()
		for d.PeekKind() == '"' && !r.enough() {
			name, _ := d.ReadToken() // all of v was decoded before
			field := name.String()
			value, _ := d.ReadValue()
			if !yield(field, value.Clone()) {
				return
			}
		}
	}
}

// object decodes a JSON object with these names; nil stands for all. Null and an absent one are empty;
// what is no object is a mistake, and nil.
func (r *stateReader) object(at jsontext.Pointer, v jsontext.Value, names []string) map[string]jsontext.Value {
	if v == nil || isNull(v) {
		return map[string]jsontext.Value{}
	}
	var fields map[string]jsontext.Value
	if err := json.Unmarshal(v, &fields); err != nil {
		syn, _ := errors.AsType[*jsontext.SyntacticError](err)
		switch {
		case syn != nil && errors.Is(err, jsontext.ErrDuplicateName):
			r.wrong(at+syn.JSONPointer, errors.New("it is given twice"))
		case at == "":
			r.wrong(at, explain(err))
		case names == nil:
			r.wrong(at, noNames(at))
		default:
			r.wrong(at, fmt.Errorf("want fields %s: %s", below(at), strings.Join(names, ", ")))
		}
		return nil
	}
	if names == nil {
		return fields
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if slices.Contains(names, name) {
			continue
		}
		if r.enough() {
			return nil
		}
		err := fmt.Errorf("%.100q is unknown: want one of %s", name, strings.Join(names, ", "))
		if near := meant(name, names); near != "" {
			err = fmt.Errorf("%.100q is unknown: did you mean %s?", name, near)
		}
		r.wrong(pointer(at, name), err)
		delete(fields, name)
	}
	return fields
}

// meant returns the name in names that is the most similar, or that stands for the same in a command.
func meant(name string, names []string) string {
	same := map[string]string{"expires_in": inUntil, "for": inUntil, "weight": "load_balancing_weight"}[name]
	if slices.Contains(names, same) {
		return same
	}
	return spelling.Nearest(name, names)
}

// mistaken reports whether a field of the value is wrong already, without which nothing may be set.
func (r *stateReader) mistaken(at jsontext.Pointer) bool {
	return slices.ContainsFunc(r.mistakes, func(m client.Mistake) bool { return at.Contains(jsontext.Pointer(m.Pointer)) })
}

// fieldOf returns the value that err is about: the message begins with its path, such as near, tags.version or hosts[2].port.
func fieldOf(at jsontext.Pointer, fields map[string]jsontext.Value, err error) jsontext.Pointer {
	path, _, _ := strings.Cut(err.Error(), " ")
	first, rest, inside := strings.Cut(strings.TrimSuffix(path, ":"), ".")
	name, index, inList := strings.Cut(strings.TrimSuffix(first, "]"), "[")
	if _, ok := fields[name]; !ok {
		return at
	}
	if at = pointer(at, name); inList {
		at = pointer(at, index)
		name, rest, _ = strings.Cut(rest, ".") // a field, and perhaps one in that
		if inside {
			at = pointer(at, name)
		}
		inside = rest != ""
	}
	if inside {
		at = pointer(at, rest)
	}
	return at
}
