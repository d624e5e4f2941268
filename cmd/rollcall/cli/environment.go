package cli

import (
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// FromEnvironment sets each flag that is not on the command line from its environment variable (see EnvName). It
// ignores empty variables, and those that a parent `rollcall run` process set to describe its application.
func FromEnvironment(c *cobra.Command) error { return fromEnvironment(c, os.Getenv) }

func fromEnvironment(c *cobra.Command, getenv func(string) string) error {
	var (
		err     error
		ignored []*pflag.Flag
	)
	c.Flags().VisitAll(func(f *pflag.Flag) {
		name := EnvName(f.Name)
		value := getenv(name)
		isSetByUser := value != "" && value != valueFromRun(getenv, f.Name)
		takesVariable := !f.Changed && f.Name != "help" && f.Name != "version"
		if !isSetByUser || !takesVariable || err != nil {
			return
		}
		if isKubernetesServiceLink(name, value) {
			ignored = append(ignored, f)
			return
		}
		err = setFromUserInput(c, f, name, value)
	})
	for _, f := range ignored {
		flagLogger(c).Warn("variable ignored: Kubernetes sets it for a Service of this name",
			"variable", EnvName(f.Name), "value", getenv(EnvName(f.Name)),
			"do", "pass --"+f.Name+", rename the Service, or set enableServiceLinks: false")
	}
	return err
}

// valueFromRun returns the value that a parent `rollcall run` process put in a flag's variable, or "".
//
// For example, `rollcall run` tells its application the service name in ROLLCALL_SERVICE. A rollcall command that the
// application starts must not mistake that for its own --service. So the parent stores a copy in ROLLCALL_RUN_SERVICE,
// and the variable only takes effect as a setting if it differs from the copy.
func valueFromRun(getenv func(string) string, flag string) string {
	return getenv(EnvName("run-" + flag))
}

// InheritedFromRun reports whether all the given flags have the values that a parent rollcall run process set for its
// application.
func InheritedFromRun(c *cobra.Command, flags ...string) bool {
	return !slices.ContainsFunc(flags, func(name string) bool {
		return c.Flags().Lookup(name).Value.String() != valueFromRun(os.Getenv, name)
	})
}

// isKubernetesServiceLink reports whether a variable was injected by Kubernetes. For a Service named rollcall,
// Kubernetes sets a variable such as ROLLCALL_PORT=tcp://10.0.0.1:80 in every pod.
func isKubernetesServiceLink(name, value string) bool {
	scheme, addr, ok := strings.Cut(value, "://")
	if !ok || !strings.HasSuffix(name, "_PORT") || !slices.Contains([]string{"tcp", "udp", "sctp"}, scheme) {
		return false
	}
	_, err := netip.ParseAddrPort(addr)
	return err == nil
}

// EnvName returns the environment variable for a flag: data-dir becomes ROLLCALL_DATA_DIR.
func EnvName(flag string) string {
	return "ROLLCALL_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}
