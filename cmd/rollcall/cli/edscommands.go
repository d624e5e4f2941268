package cli

// EDSCommands maps the commands that the rollcall-eds binary implements to their summaries. They are in a separate
// binary because they need gRPC and Envoy's API types, which would add 20 MB to every upstream and slow down its start.
// rollcall lists these commands in its help, and executes rollcall-eds to run them.
var EDSCommands = map[string]string{
	"eds":      "Run an EDS server, which sends Envoys their endpoints",
	"envoy":    "Write a bootstrap for Envoy, or run Envoy with it",
	"grpc":     "Write a bootstrap for proxyless gRPC applications",
	"demo":     "Run a demo fleet on this machine",
	"backup":   "Write an EDS server's database, keys and CA to an archive",
	"restore":  "Restore an EDS server's data directory from a backup",
	"security": "Check the security settings of a rollcall process",
}
