package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
)

// path is the value of a flag for a file or a folder. ~ is the home folder: shells do not replace it behind the = of a
// flag, nor does anything in a file of variables.
type path struct {
	pflag.Value
	flag *pflag.Flag
	has  string // a file in the folder, by which that of an earlier start is known; "": the path itself
}

// pathAnnotation is that of the flags whose value is a path.
const pathAnnotation = "rollcall-path"

func takesPaths(f *pflag.Flag) bool { return f.Annotations[pathAnnotation] != nil }

// TakesPath has a flag for a text take the path of a file or a folder.
func TakesPath(flags *pflag.FlagSet, name string) { takesPath(flags, name, "") }

func takesPath(flags *pflag.FlagSet, name, has string) {
	f := flags.Lookup(name)
	f.Value = &path{f.Value, f, has}
	_ = flags.SetAnnotation(name, pathAnnotation, []string{}) // the flag exists
}

// Named implements Naming where the flag itself does.
func (p *path) Named() []File {
	if of, ok := p.Value.(Naming); ok {
		return of.Named()
	}
	return nil
}

// Set takes the path as it is written if something is there: in earlier versions ~ was the name of a folder, and quotes
// were part of one.
func (p *path) Set(text string) error {
	delete(p.flag.Annotations, mistakes)
	name := "--" + p.flag.Name
	plain, quoted := userinput.Unquote(strings.TrimSpace(text))
	in := userinput.AtHome(plain)
	if _, err := os.Stat(filepath.Join(text, p.has)); err == nil && in != text && text != "" {
		was, _ := filepath.Abs(text) // fails without a working folder, in which it was found
		mistaken(p.flag, name, "earlier versions took ~ and quotes for parts of a name, and what they have there is used",
			fmt.Sprintf("stop this process, then mv '%s' '%s'", was, in))
		return p.Value.Set(text)
	}
	if quoted {
		mistaken(p.flag, name, quotesOff, leaveQuotes)
	}
	if strings.HasPrefix(in, "~/") {
		mistaken(p.flag, name, "no home folder is known: ~ is taken for the name of a folder", "set HOME, or give the whole path")
	}
	if variable.MatchString(in) {
		mistaken(p.flag, name, "variables in a path are not replaced: $ is taken for a part of a name", "write the whole path, or ~ for the home folder")
	}
	return p.Value.Set(in)
}

// variable is one that a shell replaces, unless it is in single quotes. Files of variables, YAML and systemd have no shell.
var variable = regexp.MustCompile(`\$(\{?[A-Za-z_]|\()`)

// Program returns the path of a program to run, in which ~ is the home folder.
func Program(path string) string {
	if _, err := os.Stat(path); err == nil {
		return path
	}
	return userinput.AtHome(path)
}
