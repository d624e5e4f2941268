package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
)

// A mistake is a problem with a flag's value that is tolerated, such as stray quotes, because stored configuration
// files and installed units have such values. Mistakes are found while flags are parsed, before logging is configured.
// They are therefore stored on the flag, and reportMistakes logs them later.
//
// mistakesAnnotation is the key under which they are stored. Each mistake takes three strings: the flag or variable
// that gave the value, what is wrong, and what to do.
const mistakesAnnotation = "rollcall-mistakes"

func recordMistake(f *pflag.Flag, name, message, advice string) {
	if f.Annotations == nil {
		f.Annotations = make(map[string][]string)
	}
	f.Annotations[mistakesAnnotation] = append(f.Annotations[mistakesAnnotation], name, message, advice)
}

// reportMistakes logs a warning for each recorded mistake in a flag's value. With --check, it returns them as errors.
func reportMistakes(c *cobra.Command) error {
	check := c.Flags().Lookup(checkFlag)
	var errs []error
	c.Flags().VisitAll(func(f *pflag.Flag) {
		for m := range slices.Chunk(f.Annotations[mistakesAnnotation], 3) {
			name, message, advice := m[0], m[1], m[2]
			if check != nil && check.Value.String() == "true" {
				errs = append(errs, fmt.Errorf("%s: %s: %s", name, message, advice))
				continue
			}
			flagLogger(c).Warn(message, "setting", name, "value", f.Value.String(), "do", advice)
		}
	})
	if len(errs) > 0 {
		return Usage(errors.Join(errs...))
	}
	return nil
}

const fleetFlag = "fleet"

// keepsQuotes lists the flags whose values may contain meaningful quotes. Names in certificates may need quoting
// because of commas, an ETag includes quotes, a reason may quote something, and all members must agree on the fleet's
// name, however it is written.
var keepsQuotes = map[string]bool{
	"http-operators":  true,
	"http-viewers":    true,
	"http-registrars": true,
	"if-match":        true,
	"reason":          true,
	fleetFlag:         true,
}

// setFromUserInput sets a flag to text, without surrounding spaces and quotes. name is the variable or flag that gave
// the value. A variable with nothing but spaces and quotes is treated as unset.
//
// There are two exceptions. The flags in keepsQuotes get the text unchanged. So do paths, because pathValue.Set removes
// their quotes and records the mistake itself.
func setFromUserInput(c *cobra.Command, f *pflag.Flag, name, text string) error {
	value, quoted := userinput.Unquote(strings.TrimSpace(text))
	keepQuotes := keepsQuotes[f.Name]
	switch {
	case f.Name != fleetFlag && value == "" && !f.Changed: // An empty variable leaves the default.
		return nil
	case keepQuotes || isPathFlag(f): // pathValue needs the literal text to find a directory with that name.
		value = text
	}
	if err := c.Flags().Set(f.Name, value); err != nil {
		return Usage(valueError(name, err))
	}
	switch {
	case f.Name == fleetFlag && (quoted || value != strings.TrimSpace(value)):
		recordMistake(f, name, "the name of the fleet has quotes or space around it",
			"leave them out, on all members at the same time, since members of different fleets ignore each other")
	case quoted && !keepQuotes && !isPathFlag(f):
		recordMistake(f, name, quotesRemovedMessage, quotesAdvice)
	case quoted && f.Value.Type() == "stringSlice" && strings.Contains(value, ","):
		flagLogger(c).Info("the quotes make this value a single name; leave them out if it lists several",
			"setting", name, "value", value)
	}
	return nil
}

const (
	quotesRemovedMessage = "quotes around the value were removed"
	quotesAdvice         = "leave them out, because docker run --env-file and Kubernetes args pass them on literally"
)

// unquoteArguments removes surrounding quotes from the string flags given on the command line.
func unquoteArguments(c *cobra.Command) (err error) {
	c.Flags().Visit(func(f *pflag.Flag) {
		_, quoted := userinput.Unquote(f.Value.String())
		isText := f.Value.Type() == "string" && !isPathFlag(f)
		if quoted && isText && err == nil {
			err = setFromUserInput(c, f, "--"+f.Name, f.Value.String())
		}
	})
	return err
}
