package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/sys/localaddr"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
)

// machine holds the facts on which decide bases a plan.
type machine struct {
	role    joinclient.Role // Empty if the machine has not joined.
	address netip.Addr      // Its address in the fleet that it has joined.

	eds, agent, envoy, policy, roots file

	units       map[string]systemd.UnitStatus
	reloadable  map[string]bool // The units whose running process accepts `rollcall envoy reload`.
	listeners   []listener
	bind        bindState
	calls       callsFacts // Read only for --calls.
	hasEnvoy    bool
	hasDatabase bool
	engine      string // The container engine's socket, or "" if there is none.
	podman      podmanFacts

	// The packaged state directories that were there before this run.
	existingDirs []string
	// What an EDS server here holds that init did not set up, such as "has 2 endpoints". Empty if there is nothing to lose.
	foreignData string
	// The containers that are served now, but that the agent would refuse at the requested address.
	stranded []string
	// The routes that services have claimed without needing permission.
	unrestrictedRoutes []client.Route
	// Whether applications run as rollcall@ units.
	hasApplications bool

	setup        client.Setup // The fleet's settings before this run.
	mayHaveKeys  bool         // Whether the machine may receive the sites' private keys.
	otherServers []string     // The IP addresses of the fleet's other EDS servers.
}

func (m machine) isJoined() bool { return m.role != "" }

// isServer includes a machine that has not joined, because init founds a new fleet there.
func (m machine) isServer() bool { return !m.isJoined() || m.role == joinclient.EDS }

func (m machine) dataDir() string { return cmp.Or(m.eds.settings.get("data-dir"), defaultDataDir) }

// hasOwnSetup reports whether this machine's files define the fleet's settings. Files that init wrote do not once the
// database is gone, because they then belong to an earlier fleet.
func (m machine) hasOwnSetup() bool {
	if !m.isJoined() && m.eds.isEdited {
		return true
	}
	hasFiles := m.eds.isOurs || m.eds.isEdited
	return m.isServer() && m.hasDatabase && hasFiles
}

const withoutInit = "run `rollcall eds`, `rollcall agent` and `rollcall envoy run --dynamic` yourself, or try `rollcall demo`"

func observe(ctx context.Context, request Request, dir joinclient.Dir) (m machine, err error) {
	if m.units, err = readUnits(ctx); err != nil {
		return m, err
	}
	if !dir.IsSystem() {
		return m, errors.New("--joined selects another directory, but the units use /etc/rollcall/machine: leave it out")
	}
	if request.IP.IsValid() && !localaddr.Has(request.IP) {
		return m, fmt.Errorf("--ip is %s, which this machine does not have: choose an address that `ip address` lists",
			request.IP)
	}
	if err := m.readFiles(); err != nil {
		return m, err
	}
	if err := m.readCalls(ctx, request.Calls != nil && *request.Calls); err != nil {
		return m, err
	}
	m.reloadable = make(map[string]bool)
	for unit := range m.units {
		m.reloadable[unit] = hasReloadSocket(unit)
	}
	if m.reloadable[envoyUnit] {
		m.envoy.applyWith = reloadUnit
	}
	if m.listeners, err = readListeners(); err != nil {
		return m, fmt.Errorf("list the open ports: %w", err)
	}
	m.bind = readBindState("/")
	m.existingDirs = existingStateDirs("/")
	m.hasEnvoy = hasEnvoy(m.envoy.settings.get("envoy"))
	if m.engine = cmp.Or(m.agent.settings.get("containers"), containers.FindSocket()); m.engine == "none" {
		m.engine = ""
	}
	m.podman = readPodman(ctx, m.engine)
	api, err := newClient(dir)
	if err != nil {
		return m, err
	}
	defer api.Close()
	if dir.Joined() {
		if err := m.readFleet(ctx, dir, api); err != nil {
			return m, err
		}
	}
	if m.hasOwnSetup() {
		m.setup = m.localSetup()
	}
	if m.isServer() && m.hasDatabase && !m.eds.isOurs {
		m.foreignData = m.describeData(ctx, api)
	}
	if m.role == joinclient.EDS && m.address.IsLoopback() {
		m.unrestrictedRoutes = unrestrictedRoutes(ctx, api)
	}
	if m.isMovingTo(request.IP) {
		applications, _ := systemd.Services(ctx, "rollcall@*") // They only need a reminder.
		m.hasApplications = len(applications) > 0
		m.stranded, err = strandedContainers(ctx, m.engine, m.address, request.IP)
	}
	return m, err
}

// hasReloadSocket looks for the socket that a packaged Envoy unit specifies. systemd's CanReload would not do, because it
// describes the unit's file, which may have changed since the process started.
func hasReloadSocket(unit string) bool {
	_, err := os.Stat("/run/" + unit + "/reload")
	return err == nil
}

// isMovingTo reports whether the address ip takes a fleet away from loopback.
func (m machine) isMovingTo(ip netip.Addr) bool {
	servesOnLoopback := m.role == joinclient.EDS && m.address.IsLoopback()
	return servesOnLoopback && ip.IsValid() && !ip.IsLoopback()
}

// readUnits also checks that init can work on this machine at all.
func readUnits(ctx context.Context) (map[string]systemd.UnitStatus, error) {
	if !systemd.IsRunning() {
		return nil, errors.New("init needs systemd, which does not run on this machine: " + withoutInit)
	}
	if os.Geteuid() != 0 {
		return nil, errors.New("init needs root: use sudo, or " + withoutInit)
	}
	units := make(map[string]systemd.UnitStatus)
	for _, name := range []string{edsUnit, agentUnit, envoyUnit} {
		status, err := systemd.ReadUnit(ctx, name)
		if err != nil {
			return nil, fmt.Errorf("query systemd: %w", err)
		}
		if !status.IsInstalled {
			return nil, fmt.Errorf("init needs the unit %s: install the package rollcall, or %s", name, withoutInit)
		}
		units[name] = status
	}
	return units, nil
}

func (m *machine) readFiles() error {
	var errs [5]error
	m.eds, errs[0] = readFile(edsPath, parseYAML)
	m.agent, errs[1] = readFile(agentPath, parseYAML)
	m.envoy, errs[2] = readFile(envoyPath, parseYAML)
	m.policy, errs[3] = readFile(cmp.Or(m.eds.settings.get("route-policy"), policyPath), parseYAML)
	m.roots, errs[4] = readFile(cmp.Or(m.eds.settings.get("acme-ca"), rootsPath), parsePEM)
	_, err := os.Stat(filepath.Join(m.dataDir(), database.File))
	m.hasDatabase = err == nil
	return errors.Join(errs[:]...)
}

// localSetup returns the settings in this machine's files.
func (m machine) localSetup() (setup client.Setup) {
	if m.eds.settings.get("route-policy") != "" {
		setup.RoutePolicy = m.policy.settings
	}
	if m.eds.settings.get("auto-https") == "true" {
		setup.ACMEDirectory = cmp.Or(m.eds.settings.get("acme-directory"), LetsEncrypt)
		if m.eds.settings.get("acme-ca") != "" {
			setup.ACMERoots = m.roots.settings.get(pemKey)
		}
	}
	return setup
}

// hasEnvoy reports whether the unit will find an Envoy. It searches the PATH of systemd's services, and not the caller's.
func hasEnvoy(configured string) bool {
	candidates := []string{"/usr/local/sbin/envoy", "/usr/local/bin/envoy", "/usr/sbin/envoy", "/usr/bin/envoy", packagedEnvoy}
	if configured != "" {
		candidates = []string{configured}
	}
	return slices.ContainsFunc(candidates, func(path string) bool {
		_, err := exec.LookPath(path)
		return err == nil
	})
}

// packagedEnvoy is where the package rollcall-envoy installs its binary.
const packagedEnvoy = "/usr/libexec/rollcall/envoy"

// newClient returns a client for the machine's fleet, or for a server on loopback if the machine has not joined.
func newClient(dir joinclient.Dir) (*client.Client, error) {
	if !dir.Joined() {
		return client.New(client.Options{})
	}
	saved, err := dir.Settings()
	if err = cmp.Or(err, dir.CheckExpiry()); err != nil {
		return nil, err
	}
	config, err := certs.Client(certs.Files{PeerCA: saved.Get("ca"), Cert: saved.Get("cert"), Key: saved.Get("key")})
	if !reload.Usable(err) {
		return nil, err
	}
	return client.New(client.Options{Servers: saved["server"], TLS: config})
}

// readFleet adds what the machine directory and the EDS servers know.
func (m *machine) readFleet(ctx context.Context, dir joinclient.Dir, api *client.Client) error {
	saved, err := dir.Settings()
	if err != nil {
		return err
	}
	m.role = saved.Role()
	m.address = saved.Address()
	m.otherServers = otherServers(ctx, dir, saved, api)
	if m.hasOwnSetup() {
		return nil
	}
	setup, err := api.Setup(ctx)
	if err != nil {
		return fmt.Errorf("cannot fetch the fleet's settings, so nothing was changed: at least one EDS server must be "+
			"reachable, and no older than this machine's rollcall: %w", err)
	}
	m.setup = setup.Value
	machines, err := api.Machines(ctx)
	if err != nil {
		return fmt.Errorf("cannot fetch this machine's permissions, so nothing was changed: %w", err)
	}
	m.mayHaveKeys = slices.ContainsFunc(machines.Value, func(other client.Machine) bool { return other.You && other.HTTPS })
	return nil
}

func otherServers(ctx context.Context, dir joinclient.Dir, saved joinclient.Settings, api *client.Client) (hosts []string) {
	apis := saved.APIs()
	status, _ := api.Status(ctx) // The saved list will do, except that it lacks a server that has just joined.
	for _, peer := range status.Value.Servers {
		apis = append(apis, peer.API)
	}
	publicIP, _ := dir.PublicIP()
	for _, api := range apis {
		if host := userinput.Host(api); host != "" && host != saved.Address().String() && host != publicIP.String() {
			hosts = append(hosts, host)
		}
	}
	return joinclient.Distinct(hosts)
}

// describeData returns the value of foreignData. Only a running server can tell what its database holds.
func (m machine) describeData(ctx context.Context, api *client.Client) string {
	status, err := api.Status(ctx)
	isAnswering := err == nil && slices.ContainsFunc(m.listeners, func(l listener) bool {
		return l.addr.String() == status.Value.Server.Address
	})
	endpoints, overrides := status.Value.Endpoints.Known, status.Value.Overrides.InForce
	switch {
	case !isAnswering:
		return "has left a database that init can only check while that server runs"
	case endpoints > 0 || overrides > 0:
		return fmt.Sprintf("has %s and %s", plural.Count(endpoints, "endpoint"), plural.Count(overrides, "override"))
	default:
		return ""
	}
}

// strandedContainers returns the containers that the agent serves at the address from, but would refuse at the address to.
func strandedContainers(ctx context.Context, engine string, from, to netip.Addr) (names []string, err error) {
	if engine == "" {
		return nil, nil
	}
	quiet := slog.New(slog.DiscardHandler)
	served, _, errBefore := containers.List(ctx, containers.Options{Socket: engine, Address: from, Logger: quiet})
	_, refused, errAfter := containers.List(ctx, containers.Options{Socket: engine, Address: to, Logger: quiet})
	if err := cmp.Or(errBefore, errAfter); err != nil {
		return nil, fmt.Errorf("cannot check the containers at %s, so nothing was changed: %w", engine, err)
	}
	for _, e := range served {
		isRefused := func(r containers.Refusal) bool { return r.Container == e.Container && r.Service == e.Member.Service }
		if slices.ContainsFunc(refused, isRefused) {
			names = append(names, e.Container)
		}
	}
	return joinclient.Distinct(names), nil
}
