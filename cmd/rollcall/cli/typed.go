package cli

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
)

// readTyped has all lists, durations and sizes of c, and of the commands below it, read by package typed in place of
// pflag: on the command line, in variables and in the file of --config.
func readTyped(c *cobra.Command) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		v := readerOf(f)
		if v == nil {
			return
		}
		if f.Value = v; f.DefValue == "[]" || f.DefValue == "0s" {
			f.DefValue = "" // help leaves it out: of its own types alone, pflag knows that this is none
		}
	})
	for _, sub := range c.Commands() {
		readTyped(sub)
	}
}

// readerOf returns the value of f with the reader of what people type, or nil where pflag's own will do.
func readerOf(f *pflag.Flag) pflag.Value {
	many, isList := f.Value.(sliceValue)
	switch {
	case isList && f.Value.Type() == "stringSlice":
		return &list{sliceValue: many, quotes: keepsQuotes[f.Name], paths: f.Annotations[fileAnnotation] != nil}
	case f.Value.Type() == "duration":
		return duration{f.Value}
	case strings.HasSuffix(f.Name, "-bytes"):
		return size{f.Value}
	}
	return nil
}

type sliceValue interface {
	pflag.Value
	pflag.SliceValue
}

// list is a flag for several values. The first Set replaces the default.
type list struct {
	sliceValue
	quotes bool // those around the whole text make one value of it, which may have commas
	paths  bool // ~ is the home folder
	given  bool
}

// Replace implements pflag.SliceValue.
func (l *list) Replace(values []string) error {
	for i, value := range values {
		if l.paths {
			values[i] = userinput.AtHome(value)
		}
	}
	return l.sliceValue.Replace(values)
}

func (l *list) Set(text string) error {
	if !l.quotes || strings.HasPrefix(text, "'") {
		text, _ = userinput.Unquote(text)
	}
	values := userinput.List(text)
	if l.given {
		values = append(l.GetSlice(), values...)
	}
	l.given = true
	return l.Replace(values)
}

type duration struct{ pflag.Value }

func (d duration) Set(text string) error {
	v, err := userinput.Duration(text)
	if err != nil {
		return err
	}
	return d.Value.Set(v.String())
}

// size is a flag for a number of bytes.
type size struct{ pflag.Value }

func (s size) Set(text string) error {
	n, err := userinput.Size(text)
	if err != nil {
		return err
	}
	return s.Value.Set(strconv.FormatInt(n, 10))
}

// tags is a flag for pairs. The first Set replaces the default.
type tags struct {
	v     *map[string]string
	given bool
}

// TagsVar adds a flag that takes key=value, several separated by commas or repeated.
func TagsVar(fs *pflag.FlagSet, v *map[string]string, name, usage string) {
	fs.Var(&tags{v: v}, name, usage)
	fs.Lookup(name).DefValue = "" // help leaves it out
}

// Set reads a text with one = as one pair, whose value may have commas.
func (t *tags) Set(text string) error {
	pairs := []string{strings.TrimSpace(text)}
	if strings.Count(text, "=") != 1 || strings.HasPrefix(pairs[0], `"`) {
		pairs = userinput.List(text)
	}
	read := make(map[string]string, len(pairs))
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return errors.New("want key=value, such as version=2")
		}
		if bare := strings.TrimRight(key, " "); bare != key { // version = 2
			key, value = bare, strings.TrimLeft(value, " ")
		}
		read[key] = value
	}
	if t.given {
		maps.Copy(*t.v, read)
		return nil
	}
	*t.v, t.given = read, true
	return nil
}

func (t *tags) Type() string { return "stringToString" }

func (t *tags) String() string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(*t.v)) {
		pairs = append(pairs, asWritten(key+"="+(*t.v)[key]))
	}
	return "[" + strings.Join(pairs, ",") + "]"
}

// asWritten returns a text that the reader of a list takes for this one value.
func asWritten(value string) string {
	if !strings.ContainsAny(value, "\",\n") && value == strings.TrimSpace(value) {
		return value
	}
	return `"` + strings.ReplaceAll(value, `"`, `""`) + `"`
}
