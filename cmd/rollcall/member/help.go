package member

import (
	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// groupFlags arranges the help of a command that registers applications, beginning with the flags that it requires.
func groupFlags(c *cobra.Command, required ...string) {
	requestFlags := []string{"route"}
	for _, setting := range fleet.AllHTTPSettings() {
		requestFlags = append(requestFlags, setting.Flag())
	}
	cli.GroupFlags(c, []cli.FlagGroup{
		{Title: "Required:", Flags: required},
		{Title: "Containers and local applications:", Flags: []string{"containers", "http", "consul", "consul-http"}},
		{Title: "Health checks:", Flags: []string{"health", "health-interval", "health-timeout", "start-timeout"}},
		{Title: "Endpoints:", Flags: []string{
			"service", "port", "address", "listen", "name", "protocol", "weight", "tag", "canary", "region", "zone",
		}},
		{Title: "Starting and stopping:", Flags: []string{
			"program", "restart", "drain-timeout", "stop-signal", "shutdown-timeout", "ready", "ready-timeout",
		}},
		{Title: "Requests:", Flags: requestFlags},
		{Title: "Gossip pool:", Flags: []string{"join", "gossip", "advertise", "public-ip", "fleet", "profile"}},
		{Title: "Authentication and permissions:", Flags: []string{
			"gossip-key-file", "eds-pub", "service-key", "allow-cidr", "strict-files", "insecure",
		}},
		{Title: "Process, files and logging:", Flags: []string{"config", "joined", "check", "log-level", "log-format", "help"}},
		{Title: "Limits:", Flags: []string{
			"max-members", "max-members-per-address", "max-gossip-connections", "max-gossip-bytes",
		}},
	})
}
