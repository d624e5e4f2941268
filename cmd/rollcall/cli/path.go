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
type pathValue struct {
	pflag.Value
	flag *pflag.Flag
	// A file in the directory that shows that an earlier run has used it. If empty, the path itself is checked.
	markerFile string
}

// pathAnnotation marks the flags whose value is a path.
const pathAnnotation = "rollcall-path"

func isPathFlag(f *pflag.Flag) bool { return f.Annotations[pathAnnotation] != nil }

// MarkPathFlag makes an existing string flag treat its value as the path of a file or directory.
func MarkPathFlag(flags *pflag.FlagSet, name string) { markPathFlag(flags, name, "") }

func markPathFlag(flags *pflag.FlagSet, name, markerFile string) {
	f := flags.Lookup(name)
	f.Value = &pathValue{f.Value, f, markerFile}
	_ = flags.SetAnnotation(name, pathAnnotation, []string{}) // This cannot fail, because the flag exists.
}

// ReferencedFiles implements FileReferrer if the wrapped value does.
func (p *pathValue) ReferencedFiles() []File {
	if referrer, ok := p.Value.(FileReferrer); ok {
		return referrer.ReferencedFiles()
	}
	return nil
}

// Set removes quotes and expands ~, unless something already exists at the literal path. A data directory from before
// 0.2.0 can have ~ or quotes in its name, and the server would otherwise start empty.
func (p *pathValue) Set(text string) error {
	delete(p.flag.Annotations, mistakesAnnotation) // They concern a value that text replaces.
	name := "--" + p.flag.Name
	plain, quoted := userinput.Unquote(strings.TrimSpace(text))
	expanded := userinput.ExpandHome(plain)
	if _, err := os.Stat(filepath.Join(text, p.markerFile)); err == nil && expanded != text && text != "" {
		literal, _ := filepath.Abs(text) // Abs fails only without a working directory, and Stat has just used it.
		recordMistake(p.flag, name,
			"using the existing path with a literal ~ or quotes, which earlier versions treated as "+
				"part of the name",
			fmt.Sprintf("stop this process, then mv '%s' '%s'", literal, expanded))
		return p.Value.Set(text)
	}
	if quoted {
		recordMistake(p.flag, name, quotesRemovedMessage, quotesAdvice)
	}
	if strings.HasPrefix(expanded, "~/") {
		recordMistake(p.flag, name, "the home directory is unknown, so ~ is treated as a directory name",
			"set HOME, or give the full path")
	}
	if shellVariablePattern.MatchString(expanded) {
		recordMistake(p.flag, name, "variables in a path are not expanded, so $ is treated as part of the name",
			"give the full path, or use ~ for the home directory")
	}
	return p.Value.Set(expanded)
}

// shellVariablePattern matches a variable or command substitution that a shell would have expanded. Environment files,
// YAML and systemd do not use a shell.
var shellVariablePattern = regexp.MustCompile(`\$(\{?[A-Za-z_]|\()`)

// ExpandProgramPath expands ~ in the path of an executable, unless the literal path exists.
func ExpandProgramPath(path string) string {
	if _, err := os.Stat(path); err == nil {
		return path
	}
	return userinput.ExpandHome(path)
}
