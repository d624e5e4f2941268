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

// mistakes annotates a flag with what is wrong with its value, although it counts: each has the name by which the value
// was given, what is wrong, and what to do. What started with an earlier version starts with this one, too.
const mistakes = "rollcall-mistakes"

func mistaken(f *pflag.Flag, name, said, do string) {
	if f.Annotations == nil {
		f.Annotations = make(map[string][]string)
	}
	f.Annotations[mistakes] = append(f.Annotations[mistakes], name, said, do)
}

// tolerate warns of the mistakes in the values of flags. With --check they are errors.
func tolerate(c *cobra.Command) error {
	check := c.Flags().Lookup(checkFlag)
	var refused []error
	c.Flags().VisitAll(func(f *pflag.Flag) {
		for m := range slices.Chunk(f.Annotations[mistakes], 3) {
			name, said, do := m[0], m[1], m[2]
			if check != nil && check.Value.String() == "true" {
				refused = append(refused, fmt.Errorf("%s: %s: %s", name, said, do))
				continue
			}
			loggerOf(c).Warn(said, "setting", name, "value", f.Value.String(), "do", do)
		}
	})
	if len(refused) > 0 {
		return Usage(errors.Join(refused...))
	}
	return nil
}

const fleetFlag = "fleet"

// keepsQuotes has the flags to whose values quotes may belong: the names in certificates may have commas, an ETag has
// quotes, a reason may cite, and the members of a fleet have to agree on its name, however it is written.
var keepsQuotes = map[string]bool{"http-operators": true, "http-viewers": true, "http-registrars": true, "if-match": true, "reason": true, fleetFlag: true}

// setTyped sets a flag to what was typed, without space and quotes around it. name is the variable or the flag as it was
// given. A variable that has nothing else is not given.
func setTyped(c *cobra.Command, f *pflag.Flag, name, text string) error {
	value, quoted := userinput.Unquote(strings.TrimSpace(text))
	keeps := keepsQuotes[f.Name]
	switch {
	case f.Name != fleetFlag && value == "" && !f.Changed:
		return nil
	case keeps || takesPaths(f): // which looks for what an earlier version has there
		value = text
	}
	if err := c.Flags().Set(f.Name, value); err != nil {
		return Usage(valueError(name, err))
	}
	switch {
	case f.Name == fleetFlag && (quoted || value != strings.TrimSpace(value)):
		mistaken(f, name, "the name of the fleet has quotes or space around it", "leave them out, on all members at the same time, since members of different fleets ignore each other")
	case quoted && !keeps && !takesPaths(f):
		mistaken(f, name, quotesOff, leaveQuotes)
	case quoted && f.Value.Type() == "stringSlice" && strings.Contains(value, ","):
		loggerOf(c).Info("the quotes make one name of the value: leave them out if it has several", "setting", name, "value", value)
	}
	return nil
}

const (
	quotesOff   = "quotes around the value are taken off"
	leaveQuotes = "leave them out: docker run --env-file and the args of Kubernetes keep them"
)

// unquoteArguments takes quotes off texts that were given on the command line.
func unquoteArguments(c *cobra.Command) (err error) {
	c.Flags().Visit(func(f *pflag.Flag) {
		if _, quoted := userinput.Unquote(f.Value.String()); quoted && f.Value.Type() == "string" && !takesPaths(f) && err == nil {
			err = setTyped(c, f, "--"+f.Name, f.Value.String())
		}
	})
	return err
}
