package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// stack is a proxy, together with whatever tells it which endpoints are healthy. Each stack is a line of the table.
type stack struct {
	name          string // The name for -stacks.
	title, policy string // The first two cells of its line.
	programs      []string
	driver        driver
	onlyRow       string // If set, the stack is measured in this row only.
}

func (s stack) isMeasuredIn(r row) bool {
	if r.onlyStacks != nil {
		return slices.Contains(r.onlyStacks, s.name)
	}
	return s.onlyRow == "" || s.onlyRow == r.name
}

// driver operates a stack as its users would.
type driver interface {
	// start starts the proxy and the control plane.
	start(ctx context.Context, d *deployment) error
	startEndpoint(ctx context.Context, d *deployment, e *endpoint) error
	// stopEndpoint stops an endpoint in an orderly way, or cleans up after one that has crashed.
	stopEndpoint(ctx context.Context, d *deployment, e *endpoint) error
	// reload gives the proxy a changed configuration, and returns once that has taken effect.
	reload(ctx context.Context, d *deployment, revision string) error
}

// allStacks returns the stacks in the order in which they take turns. rollcall comes first, because the throughput
// of the others is given relative to the first stack's.
func allStacks() []stack {
	const consul = "Consul + Traefik"
	ours, theirs := []string{"rollcall", "envoy"}, []string{"consul", "traefik"}
	line := func(name, title, policy string, programs []string, d driver) stack {
		return stack{name: name, title: title, policy: policy, programs: programs, driver: d}
	}
	envoy := line("envoy", "Envoy, hand-written", "round robin", []string{"envoy"}, bareEnvoy{})
	envoy.onlyRow = "throughput"
	return []stack{
		line("rollcall", "rollcall", "`adaptive` (default)", ours, rollcall{health: "/"}),
		envoy,
		line("rollcall-full-scan", "rollcall", "`full_scan`", ours, rollcall{health: "/", policy: "full_scan"}),
		line("traefik", consul, "`wrr` (default)", theirs, consulTraefik{strategy: "wrr"}),
		line("traefik-p2c", consul, "`p2c`", theirs, consulTraefik{strategy: "p2c"}),
		line("caddy", "Caddy", "`random` (default)", []string{"caddy"}, caddy{policy: "random"}),
		line("caddy-least", "Caddy", "`least_conn`", []string{"caddy"}, caddy{policy: "least_conn"}),
		line("haproxy", "HAProxy", "`roundrobin` (default)", []string{"haproxy"}, haproxy{balance: "roundrobin"}),
		line("haproxy-least", "HAProxy", "`leastconn`", []string{"haproxy"}, haproxy{balance: "leastconn"}),
	}
}

// rollcall runs an EDS server and a dynamic Envoy, and each application under `rollcall run`.
type rollcall struct {
	health string
	policy string // Empty means the default.
}

func edsGossipAddr(d *deployment) string { return d.network.Addr(proxyMachine) + ":7946" }

func (r rollcall) startServer(ctx context.Context, d *deployment) error {
	args := []string{"eds", "--insecure", "--gossip", edsGossipAddr(d), "--data-dir", "data"}
	if r.policy != "" {
		args = append(args, "--lb-policy", r.policy)
	}
	eds, err := d.spawn(proxyMachine, "rollcall", args...)
	if err != nil {
		return err
	}
	return eds.Await(ctx, d.api(localfleet.DefaultAddresses().HTTP).Ready)
}

func (r rollcall) start(ctx context.Context, d *deployment) (err error) {
	if err := r.startServer(ctx, d); err != nil {
		return err
	}
	for _, host := range d.hosts {
		if _, err := d.api(localfleet.DefaultAddresses().HTTP).Expect(ctx, http.StatusOK, http.MethodPut,
			"/routes/"+host+"?ahead=true", fmt.Sprintf(`{"services": {%q: 1}}`, service)); err != nil {
			return err
		}
	}
	args := []string{"envoy", "run", "--dynamic", "--listen", proxyAddr, "--envoy", d.tools.paths["envoy"]}
	if d.servesHTTPS() {
		args = append(args, "--tls-dir", tlsDir)
	}
	if d.isReloadable {
		args = append(args, "--reload-socket", reloadSocket, "--config", rollcallFile)
		return startWithConfig(d, rollcallFile, rollcallConfig(firstRevision), "rollcall", args...)
	}
	d.proxy, err = d.spawn(proxyMachine, "rollcall", args...)
	return err
}

func (r rollcall) startEndpoint(_ context.Context, d *deployment, e *endpoint) error {
	return r.runApp(d, e)
}

// runApp starts an endpoint's application under `rollcall run`, which also gets flags.
func (r rollcall) runApp(d *deployment, e *endpoint, flags ...string) (err error) {
	args := []string{
		"run", "--service", service, "--address", e.ip, "--port", strconv.Itoa(e.port), "--health", r.health,
		"--insecure", "--gossip", e.ip + ":0", "--join", edsGossipAddr(d),
	}
	if d.hasOneCopy() {
		args = append(args, rollcallPatience)
	}
	e.process, err = d.spawn(e.machine, "rollcall", slices.Concat(args, flags, []string{"--", d.tools.paths["app"]}, appArgs(e))...)
	return err
}

func (rollcall) stopEndpoint(ctx context.Context, _ *deployment, e *endpoint) error {
	return terminate(ctx, e)
}

// plainApps starts and stops applications without registering them. The proxy has a fixed list of their addresses.
type plainApps struct{}

func (plainApps) startEndpoint(_ context.Context, d *deployment, e *endpoint) (err error) {
	e.process, err = d.spawn(e.machine, "app", appArgs(e)...)
	return err
}

func (plainApps) stopEndpoint(ctx context.Context, _ *deployment, e *endpoint) error {
	return terminate(ctx, e)
}

// consulTraefik runs one Consul agent, which checks all endpoints, and a Traefik that watches its catalog. An endpoint
// is registered as soon as its process has been started, and deregistered before it is stopped.
type consulTraefik struct{ strategy string }

const consulAddr = "127.0.0.1:8500"

func (consulTraefik) start(ctx context.Context, d *deployment) error {
	consul, err := d.spawn(proxyMachine, "consul",
		"agent", "-dev", "-bind=127.0.0.1", "-log-level=error", "-hcl=disable_update_check=true")
	if err != nil {
		return err
	}
	api := d.api(consulAddr)
	if err := consul.Await(ctx, func(ctx context.Context) error {
		var leader string
		if err := api.Get(ctx, "/v1/status/leader", &leader); err != nil || leader != "" {
			return err
		}
		return fmt.Errorf("the Consul agent at %s has no leader", consulAddr)
	}); err != nil {
		return err
	}
	args := []string{
		"--entrypoints.web.address=" + proxyAddr,
		"--global.checkNewVersion=false", "--global.sendAnonymousUsage=false",
		"--serversTransport.forwardingTimeouts.dialTimeout=500ms", "--providers.providersThrottleDuration=100ms",
		"--providers.consulCatalog.watch=true", "--providers.consulCatalog.refreshInterval=1s",
	}
	if d.servesHTTPS() {
		args = append(args, "--entrypoints.web.http.tls=true", "--providers.file.filename=tls.yaml")
		return startWithConfig(d, "tls.yaml", traefikHTTPSConfig(d), "traefik", args...)
	}
	if d.isReloadable {
		args = append(args, "--entrypoints.web.http.middlewares=revision@file", "--providers.file.filename="+traefikFile)
		return startWithConfig(d, traefikFile, traefikConfig(firstRevision), "traefik", args...)
	}
	d.proxy, err = d.spawn(proxyMachine, "traefik", args...)
	return err
}

// traefikHTTPSConfig gives each host its certificate, and a router to the service in Consul's catalog.
func traefikHTTPSConfig(d *deployment) string {
	const router = "    site-%03d: {rule: Host(`%s`), service: %s@consulcatalog, middlewares: [retry@consulcatalog]}\n"
	var certificates, routers strings.Builder
	for i, host := range d.hosts {
		fmt.Fprintf(&certificates, "  - {certFile: %[1]s.crt, keyFile: %[1]s.key}\n", filepath.Join(tlsDir, host))
		fmt.Fprintf(&routers, router, i, host, service)
	}
	return "tls:\n  certificates:\n" + certificates.String() + "http:\n  routers:\n" + routers.String()
}

const consulRegistration = `{
	"Name": %[1]q, "ID": "%[3]d", "Address": %[2]q, "Port": %[3]d,
	"Check": {"HTTP": "http://%[2]s:%[3]d/", "Interval": "1s", "Timeout": "1s"},
	"Tags": [
		"traefik.http.middlewares.retry.retry.attempts=3",
		"traefik.http.routers.%[1]s.middlewares=retry",
		"traefik.http.services.%[1]s.loadbalancer.strategy=%[4]s"
	]
}`

func (c consulTraefik) startEndpoint(ctx context.Context, d *deployment, e *endpoint) error {
	if err := (plainApps{}).startEndpoint(ctx, d, e); err != nil {
		return err
	}
	registration := consulRegistration
	if d.hasOneCopy() {
		registration = patientConsulRegistration
	}
	_, err := d.api(consulAddr).Expect(ctx, http.StatusOK, http.MethodPut, "/v1/agent/service/register",
		fmt.Sprintf(registration, service, e.ip, e.port, c.strategy))
	return err
}

func (consulTraefik) stopEndpoint(ctx context.Context, d *deployment, e *endpoint) error {
	if d.hasOneCopy() {
		return terminate(ctx, e)
	}
	path := "/v1/agent/service/deregister/" + strconv.Itoa(e.port)
	if _, err := d.api(consulAddr).Expect(ctx, http.StatusOK, http.MethodPut, path, ""); err != nil {
		return err
	}
	return terminate(ctx, e)
}

type caddy struct {
	plainApps
	policy string
}

const caddyConfig = `{
	admin %s
	auto_https off
	ocsp_stapling off
	servers {
		protocols h1 h2
	}
}
%s {
	bind 127.0.0.1
	%s
	reverse_proxy {
%s
		lb_policy %s
		%s
		health_uri /
		health_interval 1s
		health_timeout 1s
		transport http {
			dial_timeout 500ms
		}
	}
}
`

func (c caddy) start(_ context.Context, d *deployment) error {
	return startWithConfig(d, caddyFile, c.config(d, firstRevision), "caddy", "run", "--config", caddyFile)
}

func (c caddy) config(d *deployment, revision string) string {
	admin, directive := "off", ""
	if d.isReloadable {
		admin, directive = "127.0.0.1:2019", "header "+revisionHeader+" "+revision
	}
	addresses := "http://" + service + ":10000"
	if d.servesHTTPS() {
		// All hosts share one site, because each further site would check the endpoints again.
		addresses = "https://" + strings.Join(d.hosts, ":10000, https://") + ":10000"
		directive = "tls {\n\t\tload " + bundleDir + "\n\t}"
	}
	retries := "lb_retries 3"
	if d.hasOneCopy() {
		retries = caddyPatience
	}
	return fmt.Sprintf(caddyConfig, admin, addresses, directive, linesPerEndpoint(d, "\t\tto %s:%d"), c.policy, retries)
}

type haproxy struct {
	plainApps
	balance string
}

const haproxyConfig = `defaults
	mode http
	timeout connect 500ms
	timeout check 1s
	timeout client 60s
	timeout server 60s
	retries 3
	option redispatch 1
listen shop
	bind 127.0.0.1:10000
	balance %s
	option httpchk GET /
	default-server check inter 1s fall 2 rise 1
%s
`

func (h haproxy) start(_ context.Context, d *deployment) error {
	args := []string{"-f", haproxyFile}
	if d.isReloadable {
		args = append(args, "-W") // In master-worker mode, a new worker inherits the listening sockets.
	}
	return startWithConfig(d, haproxyFile, h.config(d, firstRevision), "haproxy", args...)
}

func (h haproxy) config(d *deployment, revision string) string {
	servers := linesPerEndpoint(d, "\tserver app%[2]d %[1]s:%[2]d")
	if d.hasOneCopy() {
		servers = haproxyPatience + servers
	}
	config := fmt.Sprintf(haproxyConfig, h.balance, servers)
	if d.isReloadable {
		// HAProxy's manual recommends this option for callers that do not retry when an idle connection is closed.
		config += "\toption idle-close-on-response\n"
		config += "\thttp-response set-header " + revisionHeader + " " + revision + "\n"
	}
	return config
}

// bareEnvoy is an Envoy with the least configuration that forwards requests. It shows what rollcall's settings cost.
type bareEnvoy struct{ plainApps }

const envoyConfig = `static_resources:
  listeners:
  - address: {socket_address: {address: 127.0.0.1, port_value: 10000}}
    filter_chains:
    - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: shop
          route_config:
            virtual_hosts:
            - {name: shop, domains: ["*"], routes: [{match: {prefix: /}, route: {cluster: shop}}]}
          http_filters:
          - name: envoy.filters.http.router
            typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
  clusters:
  - name: shop
    load_assignment:
      cluster_name: shop
      endpoints:
      - lb_endpoints:
%s
`

func (bareEnvoy) start(_ context.Context, d *deployment) error {
	const line = "        - endpoint: {address: {socket_address: {address: %s, port_value: %d}}}"
	return startWithConfig(d, "envoy.yaml", fmt.Sprintf(envoyConfig, linesPerEndpoint(d, line)),
		"envoy", "--config-path", "envoy.yaml", "--disable-hot-restart", "--log-level", "warning")
}

// linesPerEndpoint formats one line for each endpoint, from its IP address and port.
func linesPerEndpoint(d *deployment, format string) string {
	lines := make([]string, len(d.endpoints))
	for i, e := range d.endpoints {
		lines[i] = fmt.Sprintf(format, e.ip, e.port)
	}
	return strings.Join(lines, "\n")
}

// startWithConfig writes a configuration file into the proxy's working directory, and starts the proxy.
func startWithConfig(d *deployment, file, config, program string, args ...string) (err error) {
	if err := writeConfig(d, file, config); err != nil {
		return err
	}
	d.proxy, err = d.spawn(proxyMachine, program, args...)
	return err
}

// writeConfig replaces a file atomically, so that a proxy that watches the file never sees it empty.
func writeConfig(d *deployment, file, config string) error {
	path := filepath.Join(d.dir, file)
	if err := os.WriteFile(path+".new", []byte(config), 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}
