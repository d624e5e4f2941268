package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// commandHints says what to do instead of the commands that people know from Docker, kubectl, systemctl and Consul. A
// hint replaces the suggestions by spelling, which would offer restore for restart. The words are not aliases, because
// rollcall's commands do not do quite the same.
var commandHints = []struct {
	typed []string // Without the leading "rollcall".
	hint  string
}{
	{
		[]string{"ps", "ls", "list", "get", "show", "catalog", "endpoints"},
		`"rollcall services" lists the services, and "rollcall hosts" lists their endpoints`,
	},
	{[]string{"describe", "inspect"}, `"rollcall why" explains the state of an endpoint`},
	{[]string{"info", "health"}, `"rollcall status" reports the fleet's problems`},
	{[]string{"nodes", "node"}, `"rollcall machines" lists the machines that have joined`},
	{[]string{"ui", "dashboard"}, `"rollcall console" opens the web console`},
	{[]string{"events", "top", "monitor"}, `"rollcall watch" shows changes as they happen`},
	{
		[]string{"logs", "log"},
		`"rollcall history" lists state changes; for the log of a process, use journalctl or docker logs`,
	},
	{[]string{"cordon", "disable", "maint", "maintenance"}, `"rollcall drain" stops new requests to an endpoint`},
	{[]string{"uncordon", "enable"}, `"rollcall undrain" puts a drained endpoint back into service`},
	{
		[]string{"rm", "remove", "delete", "deregister", "unregister", "services rm", "services deregister"},
		`an endpoint is removed when its application stops; "rollcall drain" stops its requests now, ` +
			`and "rollcall undo" revokes an override`,
	},
	{[]string{"revoke", "unset", "reset"}, `"rollcall undo" revokes an override, and "rollcall machines revoke" revokes a machine`},
	{
		[]string{"start", "up", "server", "serve"},
		`"rollcall eds" starts an EDS server, and "rollcall run" starts and registers an application`,
	},
	{
		[]string{"restart", "deploy"},
		`"rollcall replace" replaces containers, and "rollcall rolling-restart" restarts systemd units`,
	},
	{[]string{"reload", "envoy restart"}, `"rollcall envoy reload" replaces a running Envoy`},
	{[]string{"canary", "rollout"}, `"rollcall split" gives a version a share of the requests`},
	{
		[]string{"rollback", "ramp rollback", "ramp abort"},
		`"rollcall ramp back" rolls back a ramp, and "rollcall split" can set a version's share to 0%`,
	},
	{[]string{"ramp resume"}, `"rollcall ramp go" continues a ramp, starting with its next step`},
	{[]string{"route ls", "route list", "route get"}, `"rollcall routes" lists the routes`},
	{[]string{"route add", "route create"}, `"rollcall route set" adds or changes a route`},
	{[]string{"route delete", "route del", "route remove"}, `"rollcall route rm" revokes an operator's route`},
}

// commandHint returns the hint for an unknown subcommand of c, or "".
func commandHint(c *cobra.Command, name string) string {
	_, typed, _ := strings.Cut(c.CommandPath()+" "+strings.ToLower(name), " ")
	for _, h := range commandHints {
		if slices.Contains(h.typed, typed) {
			return h.hint
		}
	}
	return ""
}

// flagEquivalents maps the flags of other tools to rollcall's, with a value where one is implied.
var flagEquivalents = map[string]string{
	"json":         "output json",
	"yaml":         "output yaml",
	"format":       "output",
	"y":            "yes",
	"force":        "yes",
	"ttl":          "for",
	"duration":     "for",
	"message":      "reason",
	"name":         "service",
	"label":        "tag",
	"health-check": "health",
	"healthcheck":  "health",
	"http-addr":    "server",
	"tail":         "limit",
	"verbose":      "log-level debug",
	"debug":        "log-level debug",
}

// suggestFlags returns what the user may have meant by an unknown flag of c, without the dashes. Another tool's flag is
// not a typo, so it gets its equivalent or nothing. By spelling, --json would become --join, and --force would become --for.
func suggestFlags(c *cobra.Command, name string) []string {
	equivalent, isForeign := flagEquivalents[name]
	if !isForeign {
		return similarFlags(c, name)
	}
	flagName, value, _ := strings.Cut(equivalent, " ")
	// The description lists the values that a flag accepts, which differ between commands.
	if f := c.Flags().Lookup(flagName); f != nil && strings.Contains(f.Usage, value) {
		return []string{equivalent}
	}
	return nil
}
