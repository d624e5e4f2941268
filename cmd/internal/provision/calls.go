package provision

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/calls"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/sys/localaddr"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

// The package installs these files, and init never writes them.
const (
	callsPath      = "/etc/rollcall/calls/envoy.yaml"
	callsRulesPath = "/usr/lib/rollcall/calls.nft"
)

var (
	callsListener    = netip.MustParseAddrPort(calls.Listener)
	callsTCPListener = netip.MustParseAddrPort(calls.TCPListener)
	callsAdmin       = netip.MustParseAddrPort(calls.Admin)
)

// callsFacts is what --calls needs to know about a machine, in addition to its units and ports.
type callsFacts struct {
	config     file
	hasEnvoy   bool
	hasUFW     bool  // ufw is active.
	networkErr error // Why the addresses and their firewall rules cannot be set up.
}

// readCalls adds the facts for --calls. Unless turnOn is set, it reads only the units, so that a broken file is no obstacle.
func (m *machine) readCalls(ctx context.Context, turnOn bool) (err error) {
	for _, unit := range []string{calls.Unit, calls.NetworkUnit} {
		if m.units[unit], err = systemd.ReadUnit(ctx, unit); err != nil {
			return fmt.Errorf("query systemd: %w", err)
		}
		if turnOn && !m.units[unit].IsInstalled {
			return fmt.Errorf("--calls needs the unit %s: install the package rollcall", unit)
		}
	}
	if !turnOn {
		return nil
	}
	if m.calls.config, err = readFile(callsPath, parseYAML); err != nil {
		return err
	}
	m.calls.hasEnvoy = hasEnvoy(m.calls.config.settings.get("envoy"))
	status, _ := runSystemProgram(ctx, "ufw", "status") // Most machines have no ufw.
	m.calls.hasUFW = strings.Contains(status, "Status: active")
	if !m.units[calls.NetworkUnit].IsRunning { // Otherwise the unit itself holds the addresses and the tables.
		m.calls.networkErr = errors.Join(checkCallsAddresses(ctx), checkCallsRules(ctx))
	}
	return nil
}

func checkCallsAddresses(ctx context.Context) error {
	if _, err := runSystemProgram(ctx, "ip", "-Version"); err != nil {
		return fmt.Errorf("--calls needs the program ip: install the package iproute2: %w", err)
	}
	for _, ip := range []string{calls.IP, calls.DatabaseIP} {
		if localaddr.IsAssigned(netip.MustParseAddr(ip)) {
			return fmt.Errorf("--calls needs the address %s, which is taken: `ip address` shows the interface that has it", ip)
		}
	}
	return nil
}

// checkCallsRules has the kernel validate the rules, without loading them.
func checkCallsRules(ctx context.Context) error {
	output, err := runSystemProgram(ctx, "nft", "--check", "--file", callsRulesPath)
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return errors.New("--calls needs nft to keep other machines out: install the package nftables")
	case err != nil:
		reason, _, _ := strings.Cut(output, "\n")
		return fmt.Errorf("this machine cannot load the firewall rules of --calls, which need nftables 0.9.9 and Linux 5.12 "+
			"or later, with nftables support for NAT and bridges: %w: %s", err, reason)
	}
	return nil
}

// runSystemProgram returns a program's untranslated output. It searches the PATH of systemd's services, and not the caller's.
func runSystemProgram(ctx context.Context, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, unitTimeout)
	defer cancel()
	for _, dir := range []string{"/usr/local/sbin/", "/usr/local/bin/", "/usr/sbin/", "/usr/bin/", "/sbin/", "/bin/"} {
		if path, err := exec.LookPath(dir + name); err == nil {
			cmd := exec.CommandContext(ctx, path, args...) // #nosec G204 -- Every caller passes constants.
			cmd.Env = append(os.Environ(), "LC_ALL=C", "LANGUAGE=C")
			output, err := cmd.CombinedOutput()
			return string(output), err
		}
	}
	return "", exec.ErrNotFound
}

// addCalls adds the step that turns calls on.
func (p *plan) addCalls(m machine) error {
	if !m.isServer() && m.role != joinclient.Envoy && m.role != joinclient.Upstream {
		return fmt.Errorf("--calls needs the role eds, envoy or upstream, but this machine has the role %s: join again "+
			"with another invitation", m.role)
	}
	errs := []error{m.calls.networkErr}
	if !m.calls.hasEnvoy && !m.units[calls.Unit].IsRunning {
		errs = append(errs, fmt.Errorf("--calls: %w", errNoEnvoy))
	}
	for _, addr := range m.calls.tcpAddresses() {
		if err := calls.CheckTCP(addr); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", callsPath, err))
		}
	}
	if m.units[calls.NetworkUnit].IsMasked {
		errs = append(errs, maskedError(calls.NetworkUnit))
	}
	p.notes = append(p.notes, m.calls.notes()...)
	ports := map[string]netip.AddrPort{"admin": callsAdmin, "listen": callsListener}
	return errors.Join(append(errs, p.add(m, step{unit: calls.Unit}, p.isFounding, ports))...)
}

// tcpAddresses returns the addresses of the file's tcp entries. It leaves malformed entries for Envoy's unit to report.
func (f callsFacts) tcpAddresses() (addrs []netip.AddrPort) {
	for entry := range strings.SplitSeq(strings.Join(f.config.settings["tcp"], ","), ",") {
		text, _, _ := strings.Cut(entry, "=")
		if addr, err := netip.ParseAddrPort(strings.TrimSpace(text)); err == nil {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

func (f callsFacts) notes() []string {
	notes := []string{"With --calls, every container and process on this machine can call every service, including " +
		"internal ones. To turn that off, run: rollcall init --calls=false",
		"To call the service cart at http://cart/, on any port, give the caller its name:" + indent([]string{
			"docker run:  --add-host cart:" + calls.IP,
			`Compose:     extra_hosts: ["cart:` + calls.IP + `"]`,
			"/etc/hosts:  " + calls.IP + " cart",
		})}
	if !f.hasUFW {
		return notes
	}
	var rules []string
	for _, addr := range append([]netip.AddrPort{callsListener, callsTCPListener}, f.tcpAddresses()...) {
		if !addr.Addr().IsLoopback() {
			rules = append(rules, fmt.Sprintf("ufw allow proto tcp to %s port %d", addr.Addr(), addr.Port()))
		}
	}
	return append(notes, "ufw is active, and blocks calls from containers until you allow them. Other machines stay "+
		"blocked:"+indent(rules))
}

// willHaveCalls reports whether calls are turned on after a request.
func (m machine) willHaveCalls(request Request) bool {
	if request.Calls != nil {
		return *request.Calls
	}
	return m.units[calls.Unit].IsEnabled
}

// hasCalls reports whether any part of --calls is on.
func (m machine) hasCalls() bool {
	return m.units[calls.Unit].IsEnabled || m.units[calls.Unit].IsRunning || m.units[calls.NetworkUnit].IsRunning
}

// runCallsOff turns calls off without the rest of init, so it needs no EDS server and leaves the other units as they are.
func runCallsOff(ctx context.Context, isDryRun bool, out io.Writer) (err error) {
	var m machine
	if m.units, err = readUnits(ctx); err != nil {
		return err
	}
	if err := m.readCalls(ctx, false); err != nil {
		return err
	}
	switch {
	case !m.hasCalls():
		fmt.Fprintln(out, nothingChanged)
	case isDryRun:
		printDryRun(out, plan{turnsOffCalls: true})
	default:
		return turnOffCalls(ctx, out)
	}
	return nil
}

// turnOffCalls stops Envoy first, because the calls in flight need the addresses.
func turnOffCalls(ctx context.Context, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, unitTimeout)
	defer cancel()
	for _, unit := range []string{calls.Unit, calls.NetworkUnit} {
		if err := systemd.Disable(ctx, unit); err != nil {
			return fmt.Errorf("turn off %s: %w", unit, err)
		}
	}
	fmt.Fprintf(out, "Turned off %s, and removed its addresses and firewall rules\n", calls.Unit)
	return nil
}

func checkCallsEnvoy(ctx context.Context, listeners []listener) error {
	if err := checkConnected(ctx, callsAdmin); err != nil {
		return err
	}
	if !hasPort(listeners, callsListener.Port()) {
		return fmt.Errorf("it has not opened port %d", callsListener.Port())
	}
	return nil
}

// warnIfCallsFail probes the address for calls, once their Envoy is known to listen. A failure is not an error, because
// the machine has been set up, and scripts rely on the exit code.
func warnIfCallsFail(ctx context.Context, out io.Writer) {
	switch {
	case !localaddr.IsAssigned(callsListener.Addr()): // A probe would leave the machine.
		fmt.Fprintf(out, "\nWarning: calls fail, because the address %s has been removed, perhaps by a network manager. "+
			"To restore it, run: systemctl restart %s\n", calls.IP, calls.NetworkUnit)
	case !calls.Responds(ctx, calls.Listener):
		rules := []string{
			"iptables -I INPUT -d " + calls.IP + "/31 -j ACCEPT",
			"iptables -I OUTPUT -d " + calls.IP + "/31 -j ACCEPT",
		}
		fmt.Fprintf(out, "\nWarning: Envoy listens at %s, but a test call got no response. This machine's firewall probably "+
			"blocks the address, as on Oracle Cloud's images. With iptables, allow it like this, and add the same to your "+
			"saved rules. Other machines stay blocked:%s\n", calls.Listener, indent(rules))
	}
}
