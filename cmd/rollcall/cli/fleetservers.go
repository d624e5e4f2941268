package cli

import (
	"cmp"
	"errors"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// trustFleetServers makes c use the machine's CA and certificate for a --server that the machine has not saved, if it
// proves to be an EDS server of the machine's fleet. If --server lists several servers, one must pass that check and
// the others may be unreachable. That is safe, because each connection is verified against the CA again.
func trustFleetServers(c *cobra.Command) {
	dir, flag := MachineDir(c), c.Flags().Lookup("server")
	list, isList := flag.Value.(pflag.SliceValue)
	if !isList || !flag.Changed || !dir.Joined() {
		return
	}
	saved, err := dir.Settings()
	differs := func(name string) bool { return differsFromSaved(c.Flags().Lookup(name), saved[name]) }
	if err != nil || !differs("server") || slices.ContainsFunc(apiFlagGroup[1:], differs) {
		return
	}
	servers := slices.Clone(list.GetSlice())
	if slices.ContainsFunc(servers, func(s string) bool { return strings.HasPrefix(s, "http://") }) {
		return
	}
	errs := make([]error, len(servers))
	var wg sync.WaitGroup
	for i, given := range servers {
		wg.Go(func() {
			var proven string
			if proven, errs[i] = dir.Identify(c.Context(), hostPortOf(given)); errs[i] == nil {
				servers[i] = proven
			}
		})
	}
	wg.Wait()
	if !slices.Contains(errs, nil) || errors.Is(errors.Join(errs...), joinclient.ErrOtherServer) {
		return
	}
	_ = list.Replace(servers) // This never fails for strings.
	for _, name := range apiFlagGroup[1:] {
		setIfNotGiven(c.Flags().Lookup(name), saved[name])
	}
}

// hostPortOf returns the host and port of an https:// URL without a path, and any other value of --server unchanged.
func hostPortOf(server string) string {
	server = strings.TrimSpace(server)
	if u, err := url.Parse(server); err == nil && u.Scheme == "https" && strings.Trim(u.Path, "/") == "" {
		return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443"))
	}
	return server
}
