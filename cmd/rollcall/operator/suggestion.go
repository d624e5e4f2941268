package operator

import (
	"regexp"
	"strings"

	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/advice"
)

// suggest returns c as a line for a shell. It reaches the same fleet as the running command, with the same credentials.
func (r *remoteFlags) suggest(c advice.Command) string {
	return client.Printable(c.With(r.connectionArgs...).String())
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
