package operator

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
)

// suggestion is a command that a message invites the operator to paste.
type suggestion struct {
	name        string // The subcommand, such as "route set".
	args, flags []string
}

// with returns s with further flags.
func (s suggestion) with(flags ...string) suggestion {
	s.flags = slices.Concat(s.flags, flags)
	return s
}

// forever returns s with the flag that keeps its override from inheriting an expiry.
func (s suggestion) forever() suggestion { return s.with("--for", "forever") }

// suggest returns s as a line for a shell. It reaches the same fleet as the running command, with the same credentials.
func (r *remoteFlags) suggest(s suggestion) string {
	words := slices.Concat(s.args, s.flags, r.connectionArgs)
	if slices.ContainsFunc(s.args, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		words = slices.Concat(s.flags, r.connectionArgs, []string{"--"}, s.args)
	}
	return client.Printable("rollcall " + s.name + " " + shellword.Join(words))
}

// urlPassword matches the start of a server's address that has a password, and captures the scheme and the user.
var urlPassword = regexp.MustCompile(`^([^/]*//)?([^:/]*):[^/]*@`)

// givenConnectionArgs returns the flags with which the user chose the fleet and the credentials. The result may end up
// in a pipeline's log, so a password in a server's URL is replaced. All other credentials are paths.
func givenConnectionArgs(fs *pflag.FlagSet) (args []string) {
	for _, name := range []string{"joined", "server", "token-file", "ca", "cert", "key"} {
		if !fs.Changed(name) {
			continue
		}
		value := fs.Lookup(name).Value
		text := value.String()
		if list, isList := value.(pflag.SliceValue); isList {
			var servers []string
			for _, server := range list.GetSlice() {
				servers = append(servers, urlPassword.ReplaceAllString(server, "${1}${2}:PASSWORD@"))
			}
			text = strings.Join(servers, ",")
		}
		args = append(args, "--"+name, text)
	}
	return args
}

func routeSuggestion(route string, services map[string]uint32) suggestion {
	s := suggestion{name: "route set", args: []string{route}}
	for _, name := range slices.Sorted(maps.Keys(services)) {
		if len(services) > 1 || strings.Contains(name, "=") {
			name = fmt.Sprintf("%s=%d", name, services[name])
		}
		s.args = append(s.args, name)
	}
	return s
}

// splitGroup is one argument of rollcall split.
type splitGroup struct {
	name  string // TAG=VALUE, or restGroup.
	share float64
}

// restGroup stands for the endpoints that are in no other group of a split.
const restGroup = "rest"

func groupsOf(s client.Split) (groups []splitGroup) {
	for _, value := range slices.Sorted(maps.Keys(s.Shares)) {
		groups = append(groups, splitGroup{s.Tag + "=" + value, s.Shares[value]})
	}
	if s.Rest != nil {
		groups = append(groups, splitGroup{restGroup, *s.Rest})
	}
	return groups
}

func splitSuggestion(service string, groups []splitGroup, overflow bool) suggestion {
	s := suggestion{name: "split", args: []string{service}}
	for _, g := range groups {
		// A share has at most five significant digits, so this drops only the rounding error of a sum.
		s.args = append(s.args, fmt.Sprintf("%s:%.6g%%", g.name, g.share))
	}
	if overflow {
		return s.with("--overflow")
	}
	return s
}

// settingsSuggestion returns the command that gives the named settings their values, and removes those that have none.
func settingsSuggestion(service string, names []string, values map[string]string) suggestion {
	s := suggestion{name: "set", args: []string{service}}
	for _, name := range names {
		value, isSet := values[name]
		if !isSet {
			value = auto
		}
		for line := range strings.SplitSeq(value, "\n") { // Each header needs a flag of its own.
			s = s.with("--" + settingFlag(name) + "=" + line)
		}
	}
	return s
}
