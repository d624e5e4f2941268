package main

import "github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"

// edsFlagGroups arranges the flags in rollcall eds --help, with the most commonly used groups first.
var edsFlagGroups = []cli.FlagGroup{
	{
		Title: "Addresses and pool:",
		Flags: []string{"ip", "public-ip", "http", "xds", "gossip", "advertise", "join", "fleet", "profile"},
	},
	{Title: "Endpoints and requests:", Flags: []string{
		"probe-interval", "guard", "guard-hold", "max-failed", "no-site-checks", "believe-envoys",
		"lb-policy", "near", "subset-keys", "lean-endpoints", "aperture", "forget", "reserved-names",
	}},
	{Title: "Automatic HTTPS:", Flags: []string{"auto-https", "acme-directory", "acme-ca"}},
	{Title: "DNS and Consul's API:", Flags: []string{"dns", "dns-domain", "dns-zone", "consul", "consul-http"}},
	{Title: "Authentication and permissions:", Flags: []string{
		"gossip-key-file", "allow-cidr", "allow-address", "eds-key", "eds-pub", "service-keys", "route-policy",
		"xds-cert", "xds-key", "xds-client-ca", "xds-policy", "xds-cut-expired",
		"http-cert", "http-key", "http-client-ca", "http-tokens",
		"http-operators", "http-viewers", "http-registrars", "http-host",
		"dns-allow-cidr", "strict-files", "insecure",
	}},
	{Title: "Process, files and logging:", Flags: []string{
		"config", "joined", "check", "data-dir", "recover", "notify",
		"log-level", "log-format", "debug", "shutdown-timeout", "help",
	}},
	{Title: "Limits:", Flags: []string{
		"http-rate", "http-discovery-rate", "dns-rate", "max-connections",
		"max-request-bytes", "max-event-readers", "max-held", "max-blocking",
		"max-services", "max-endpoints", "max-overrides", "max-members", "max-members-per-address", "max-agent-endpoints",
		"max-gossip-connections", "max-gossip-bytes", "xds-max-clients",
		"xds-max-streams", "xds-max-names", "xds-max-name-bytes",
	}},
}
