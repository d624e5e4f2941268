package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v4"

	"github.com/rollcall-fleet/rollcall/internal/config/yamlfile"
)

// configFlag is the flag that specifies a YAML file of flag values.
const configFlag = "config"

func addConfigFlag(fs *pflag.FlagSet) {
	FileVar(fs, new(string), configFlag, "YAML file of flag values, such as data-dir: /var/lib/rollcall; the command "+
		"line and the environment take precedence", NonSecret)
	// This fails only for an unknown flag.
	_ = fs.SetAnnotation(configFlag, cobra.BashCompFilenameExt, []string{"yaml", "yml"})
}

// applyConfigFile reads the --config file, which maps flag names to values, and sets each flag that is neither on the
// command line nor in the environment. It reports all errors in the file at once.
func applyConfigFile(c *cobra.Command) error {
	f := c.Flags().Lookup(configFlag)
	if f == nil || f.Value.String() == "" {
		return nil
	}
	path := f.Value.String()
	settings, err := ReadYAML(path, nil)
	if err != nil {
		return Usage(fmt.Errorf("--%s: %w", configFlag, err))
	}
	if settings.Kind != yaml.MappingNode {
		return Usage(fmt.Errorf("--%s: %w",
			configFlag, FileError(path, yamlfile.ErrorAt(settings, "want lines such as data-dir: /var/lib/rollcall"))))
	}
	var errs []error
	seen := make(map[string]bool)
	for i := 0; i+1 < len(settings.Content); i += 2 { // A mapping node's content alternates keys and values.
		name := settings.Content[i]
		values, err := yamlFlagValues(settings.Content[i+1])
		if err == nil && seen[name.Value] {
			err = fmt.Errorf("%s is given twice", name.Value)
		}
		seen[name.Value] = true
		if err == nil {
			err = setFlagFromConfig(c, name.Value, values)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s:%d: %w", path, name.Line, err))
		}
	}
	if len(errs) > 0 {
		return Usage(errors.Join(errs...))
	}
	return nil
}

// yamlFlagValues converts a YAML scalar, list or mapping to flag values as they would be given on the command line. It
// keeps their spelling, so that "off" does not become false and "1.10" does not become 1.1. It returns nil for a null
// value.
func yamlFlagValues(n *yaml.Node) ([]string, error) {
	if yamlfile.IsNull(n) {
		return nil, nil
	}
	if n = yamlfile.Resolve(n); n.Kind == yaml.ScalarNode {
		return []string{n.Value}, nil
	}
	values := make([]string, 0, len(n.Content))
	for i, v := range n.Content {
		if v = yamlfile.Resolve(v); v.Kind != yaml.ScalarNode {
			return nil, errors.New("a value must be a string, a list of strings or a mapping of strings")
		}
		if n.Kind == yaml.MappingNode && i%2 == 1 { // Join a mapping's value to the key before it, as key=value.
			values[len(values)-1] = quoteListItem(values[len(values)-1] + "=" + v.Value)
		} else {
			values = append(values, v.Value)
		}
	}
	return values, nil
}

// setFlagFromConfig sets a flag of c to values, unless the flag has already been set.
func setFlagFromConfig(c *cobra.Command, name string, values []string) error {
	// Stored files of rollcall run may have this key, which was also a flag up to 0.10.0.
	if name == "stop-timeout" && c.Flags().Lookup("shutdown-timeout") != nil {
		name = "shutdown-timeout"
	}
	f := c.Flags().Lookup(name)
	if name == configFlag || name == "help" || name == "version" {
		return fmt.Errorf("%s can only be given on the command line", name)
	}
	if f == nil {
		err := fmt.Errorf("%s has no flag %q", c.CommandPath(), name)
		if suggestions := similarFlags(c, name); len(suggestions) > 0 {
			err = fmt.Errorf("%w: did you mean %s?", err, strings.Join(suggestions, " or "))
		}
		return err
	}
	list, isList := f.Value.(pflag.SliceValue)
	// Network and tag flags are not pflag lists, but can be repeated.
	isRepeatable := isList || f.Value.Type() == "cidr" || f.Value.Type() == "stringToString"
	switch {
	case values == nil:
		return fmt.Errorf("%s has no value", name)
	case len(values) != 1 && !isRepeatable:
		return fmt.Errorf("%s takes one value, not %d", name, len(values))
	case f.Changed: // The command line and the environment take precedence.
		return nil
	case isList && len(values) != 1: // A single value goes through Set, because it may be a comma-separated list.
		f.Changed = true
		return list.Replace(values)
	}
	for _, value := range values {
		if err := c.Flags().Set(name, value); err != nil {
			return valueError(name, err)
		}
	}
	return nil
}
