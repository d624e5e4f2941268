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

// pathValue is a flag value for the path of a file or directory. It expands ~ to the home directory, because shells do
// not expand it in --flag=~/path, and nothing expands it in an environment file.
type path struct {
	pflag.Value
	flag *pflag.Flag
	// A file in the directory that shows that an earlier run has used it. If empty, the path itself is checked.
	has string
}

// pathAnnotation marks the flags whose value is a path.
const pathAnnotation = "rollcall-path"

func takesPaths(f *pflag.Flag) bool { return f.Annotations[pathAnnotation] != nil }

// MarkPathFlag makes an existing string flag treat its value as the path of a file or directory.
func TakesPath(flags *pflag.FlagSet, name string) { takesPath(flags, name, "") }

func takesPath(flags *pflag.FlagSet, name, has string) {
	f := flags.Lookup(name)
	f.Value = &path{f.Value, f, has}
	_ = flags.SetAnnotation(name, pathAnnotation, []string{}) // This cannot fail, because the flag exists.
}

// ReferencedFiles implements FileReferrer if the wrapped value does.
func (p *path) Named() []File {
	if of, ok := p.Value.(Naming); ok {
		return of.Named()
	}
	return nil
}

// Set removes quotes and expands ~, unless something already exists at the literal path. Earlier versions treated ~ and
// quotes as part of the name, so they may have stored data there.
func (p *path) Set(text string) error {
	delete(p.flag.Annotations, mistakes)
	name := "--" + p.flag.Name
	plain, quoted := userinput.Unquote(strings.TrimSpace(text))
	in := userinput.AtHome(plain)
	if _, err := os.Stat(filepath.Join(text, p.has)); err == nil && in != text && text != "" {
		was, _ := filepath.Abs(text) // Abs fails only without a working directory, and Stat has just used it.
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

// shellVariablePattern matches a variable or command substitution that a shell would have expanded. Environment files,
// YAML and systemd do not use a shell.
var variable = regexp.MustCompile(`\$(\{?[A-Za-z_]|\()`)

// ExpandProgramPath expands ~ in the path of an executable, unless the literal path exists.
func Program(path string) string {
	if _, err := os.Stat(path); err == nil {
		return path
	}
	return userinput.AtHome(path)
}
