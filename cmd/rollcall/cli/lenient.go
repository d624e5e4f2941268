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

// useLenientParsers makes the list, duration and size flags of c and its subcommands parse their values with package
// userinput instead of pflag, and makes keywords case-insensitive. That applies to the command line, the environment
// and the --config file.
func useLenientParsers(c *cobra.Command) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		v := lenientValue(f)
		if v == nil {
			return
		}
		f.Value = v
		if f.DefValue == "[]" || f.DefValue == "0s" {
			f.DefValue = "" // Hide the default in the help. pflag recognizes zero values only for its own types.
		}
	})
	for _, sub := range c.Commands() {
		useLenientParsers(sub)
	}
}

// hideBoolValues wraps the flags that cobra adds after useLenientParsers has run. pflag would otherwise list them as
// --help[=true|false].
func hideBoolValues(c *cobra.Command) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Annotations[cobra.FlagSetByCobraAnnotation] != nil {
			f.Value = lenientValue(f)
		}
	})
}

// lenientValue wraps the value of f in a more forgiving parser, or returns nil if pflag's own is good enough.
func lenientValue(f *pflag.Flag) pflag.Value {
	slice, isList := f.Value.(sliceValue)
	switch {
	case isList && f.Value.Type() == "stringSlice":
		return &listValue{
			sliceValue: slice,
			keepQuotes: keepsQuotes[f.Name],
			expandHome: f.Annotations[fileAnnotation] != nil,
		}
	case f.Value.Type() == "duration":
		return durationValue{f.Value}
	case strings.HasSuffix(f.Name, "-bytes"):
		return sizeValue{f.Value}
	case f.Value.Type() == "bool":
		return keywordValue{f.Value, []string{"true", "false"}}
	case f.Value.Type() == "string" && flagKeywords[f.Name] != nil:
		return keywordValue{f.Value, flagKeywords[f.Name]}
	}
	return nil
}

type sliceValue interface {
	pflag.Value
	pflag.SliceValue
}

// listValue is a flag value for a list of strings. The first Set replaces the default, and later ones append.
type listValue struct {
	sliceValue
	keepQuotes bool // Quotes around the whole text make it a single item, which may contain commas.
	expandHome bool // The items are paths, in which ~ is expanded.
	given      bool
}

// Replace implements pflag.SliceValue.
func (l *listValue) Replace(values []string) error {
	for i, value := range values {
		if l.expandHome {
			values[i] = userinput.ExpandHome(value)
		}
	}
	return l.sliceValue.Replace(values)
}

func (l *listValue) Set(text string) error {
	if !l.keepQuotes || strings.HasPrefix(text, "'") {
		text, _ = userinput.Unquote(text)
	}
	values := userinput.List(text)
	if l.given {
		values = append(l.GetSlice(), values...)
	}
	l.given = true
	return l.Replace(values)
}

type durationValue struct{ pflag.Value }

func (d durationValue) Set(text string) error {
	v, err := userinput.Duration(text)
	if err != nil {
		return err
	}
	return d.Value.Set(v.String())
}

// sizeValue is a flag value for a number of bytes.
type sizeValue struct{ pflag.Value }

func (s sizeValue) Set(text string) error {
	n, err := userinput.Size(text)
	if err != nil {
		return err
	}
	return s.Value.Set(strconv.FormatInt(n, 10))
}

// tagsValue is a flag value for key=value pairs. The first Set replaces the default, and later ones add to it.
type tagsValue struct {
	v     *map[string]string
	given bool
}

// TagsVar adds a flag that takes key=value pairs, comma-separated or repeated.
func TagsVar(fs *pflag.FlagSet, v *map[string]string, name, usage string) {
	fs.Var(&tagsValue{v: v}, name, usage)
	fs.Lookup(name).DefValue = "" // Hide the empty default in the help.
}

// Set parses comma-separated pairs. A text with only one = is a single pair, whose value may contain commas.
func (t *tagsValue) Set(text string) error {
	pairs := []string{strings.TrimSpace(text)}
	if strings.Count(text, "=") != 1 || strings.HasPrefix(pairs[0], `"`) {
		pairs = userinput.List(text)
	}
	parsed := make(map[string]string, len(pairs))
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return errors.New("want key=value, such as version=2")
		}
		if bare := strings.TrimRight(key, " "); bare != key { // Allow spaces around the =, as in "version = 2".
			key, value = bare, strings.TrimLeft(value, " ")
		}
		parsed[key] = value
	}
	if t.given {
		maps.Copy(*t.v, parsed)
		return nil
	}
	*t.v, t.given = parsed, true
	return nil
}

func (t *tagsValue) Type() string { return "stringToString" }

func (t *tagsValue) String() string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(*t.v)) {
		pairs = append(pairs, quoteListItem(key+"="+(*t.v)[key]))
	}
	return "[" + strings.Join(pairs, ",") + "]"
}

// quoteListItem quotes value if necessary, so that the list parser reads it back as a single item.
func quoteListItem(value string) string {
	if !strings.ContainsAny(value, "\",\n") && value == strings.TrimSpace(value) {
		return value
	}
	return `"` + strings.ReplaceAll(value, `"`, `""`) + `"`
}
