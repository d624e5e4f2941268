package provision

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/calls"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// printHTTPS says what the user agrees to. It comes before the first change.
func printHTTPS(ctx context.Context, out io.Writer, setup client.Setup) {
	if names := domains(setup); len(names) > 0 {
		fmt.Fprintf(out, "Any service may claim these domains and the names below them: %s\n", strings.Join(names, ", "))
	}
	if setup.ACMEDirectory == LetsEncrypt {
		fmt.Fprintln(out, "Automatic HTTPS uses Let's Encrypt, and accepts its terms: https://letsencrypt.org/repository/")
		return
	}
	terms, err := fetchTerms(ctx, setup)
	if err != nil {
		terms = fmt.Sprintf("they cannot be shown, and no certificate is issued until the CA responds: %v", err)
	}
	fmt.Fprintf(out, "Automatic HTTPS uses the CA at %s, and accepts its terms: %s\n",
		printableURL(setup.ACMEDirectory), client.Printable(cmp.Or(terms, "it lists none")))
}

// printableURL omits the credentials in a URL, because the output of init often ends up in the log of a provisioning tool.
func printableURL(rawURL string) string {
	parsed, err := url.Parse(rawURL)
	if err != nil {
		return "an invalid URL"
	}
	parsed.User = nil
	return client.Printable(parsed.String())
}

// fetchTerms returns the link to the terms of service in a CA's directory. See RFC 8555, section 7.1.1.
func fetchTerms(ctx context.Context, setup client.Setup) (string, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if setup.ACMERoots != "" {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM([]byte(setup.ACMERoots))
	}
	body, err := fetch(ctx, &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: config}, setup.ACMEDirectory)
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		return "", withURL.Err // net/http hides the URL's password, but not its user name, which may be a token.
	}
	if err != nil {
		return "", err
	}
	var directory struct {
		Meta struct {
			Terms string `json:"termsOfService"`
		} `json:"meta"`
	}
	err = json.Unmarshal(body, &directory)
	return directory.Meta.Terms, err
}

const nothingChanged = "Nothing needed to be changed."

func printDryRun(out io.Writer, p plan) {
	switch {
	case p.isFounding:
		fmt.Fprintln(out, "Would create a new fleet at", p.address)
	case p.isMoving:
		fmt.Fprintln(out, "Would move the fleet to", p.address)
	}
	if p.turnsOffCalls {
		fmt.Fprintln(out, "Would turn off", calls.Unit)
	}
	for _, s := range p.steps {
		for _, w := range s.writes {
			fmt.Fprintf(out, "Would write %s:%s\n", w.path, indent(withoutComments(w.text)))
		}
		if s.needsEnable {
			fmt.Fprintln(out, "Would enable", s.unit)
		}
		if s.verb != "" {
			fmt.Fprintln(out, "Would", s.verb, s.unit)
		}
	}
	if p.bind != "" {
		fmt.Fprintf(out, "Would set %s=1 for the whole machine, and write %s\n", p.bind, bindPath)
	}
	printPorts(out, p)
	printNotes(out, p)
}

func printNotes(out io.Writer, p plan) {
	for _, note := range p.notes {
		fmt.Fprintln(out, note)
	}
	if p.bind == "" && !p.turnsOffCalls && !slices.ContainsFunc(p.steps, step.changesAnything) {
		fmt.Fprintln(out, nothingChanged)
	}
}

// printPorts lists the ports that other machines can reach.
func printPorts(out io.Writer, p plan) {
	var ports []string
	if p.servesHTTPS {
		ports = append(ports, "80 and 443 on every address, for callers and the CA")
	}
	if s, ok := p.step(edsUnit); ok && !p.address.IsLoopback() {
		ports = append(ports, fmt.Sprintf("%s (TCP and UDP), %s and %s on %s, for the fleet's machines",
			s.port("gossip", gossipPort), s.port("http", apiPort), s.port("xds", xdsPort), p.address))
	}
	if _, ok := p.step(agentUnit); ok && !p.address.IsLoopback() {
		ports = append(ports, fmt.Sprintf("a random port (TCP and UDP) on %s, for the agent's gossip", p.address))
	}
	if len(ports) > 0 {
		fmt.Fprintf(out, "Ports:%s\n", indent(ports))
	}
}

// port returns the port of an address flag in the unit's file, or defaultPort if the file sets none.
func (s step) port(flag string, defaultPort int) string {
	if _, port, err := net.SplitHostPort(s.flags.get(flag)); err == nil {
		return port
	}
	return strconv.Itoa(defaultPort)
}

// printUndo prints commands as shell comments, so that they neither look like the command to run next, nor do anything
// if the user pastes them.
func printUndo(out io.Writer, commands ...string) {
	for _, command := range commands {
		fmt.Fprintln(out, "# to undo:", command)
	}
}

func printResult(out io.Writer, p plan, m machine) {
	isResuming := p.isFounding && m.hasDatabase && m.eds.isOurs // For example, the user has restored a backup.
	undoBind := p.bind.undoCommands(m.bind.isOn[p.bind])
	if !p.isFounding || isResuming { // A new fleet has one list of all its undo steps.
		printUndo(out, undoBind...)
	}
	fmt.Fprintln(out)
	switch {
	case isResuming:
		fmt.Fprintf(out, "Started the fleet whose database is in %s.\n", m.dataDir())
	case p.isFounding:
		var units []string
		for _, s := range slices.Backward(p.steps) {
			units = append(units, s.unit)
			if s.unit == calls.Unit {
				units = append(units, calls.NetworkUnit)
			}
		}
		fmt.Fprintf(out, "Created a new fleet at %s. If you meant to join an existing one, undo this first:\n", p.address)
		printUndo(out, "systemctl disable --now "+strings.Join(units, " "), "rollcall leave")
		printUndoOfStateDirs(out, p, m)
		printUndo(out, undoBind...)
		fmt.Fprintln(out)
	case p.isMoving:
		fmt.Fprintf(out, "Moved the fleet to %s. To add a machine, run: rollcall invite\n", p.address)
		if m.hasApplications {
			fmt.Fprintln(out, "Applications use the old address until you run: rollcall rolling-restart 'rollcall@*'")
		}
	}
	printPorts(out, p)
	if p.changesHTTPS && len(m.otherServers) > 0 {
		fmt.Fprintln(out, "Run the same command, without --ip, on the other EDS servers:", strings.Join(m.otherServers, ", "))
	}
	printNotes(out, p)
	_, hasCalls := p.step(calls.Unit)
	isAboutCalls := hasCalls || p.turnsOffCalls
	if !isAboutCalls || p.isFounding { // The notes on calls say what comes next, and nothing follows turning them off.
		printNextCommand(out, p, m)
	}
}

func printNextCommand(out io.Writer, p plan, m machine) {
	_, hasAgent := p.step(agentUnit)
	_, hasEnvoy := p.step(envoyUnit)
	route := ""
	if names := domains(p.setup); len(names) > 0 {
		route = "shop." + names[len(names)-1] // The newest domain may be the correction of a typo.
	}
	// A later deploy can lose a route that a service claims, but not one that is set. A fleet on loopback keeps the
	// README's single command, and a machine without an EDS server may lack the permission to set routes.
	if route != "" && m.isServer() && !p.address.IsLoopback() {
		fmt.Fprintf(out, "Route your site to its service, once for the whole fleet:\n    rollcall route set %s shop --ahead\n", route)
		route = ""
	}
	switch {
	case hasAgent && m.engine != "":
		run := "docker run -d --restart unless-stopped"
		if m.podman.isEngine {
			run = "podman run -d --restart always"
		}
		if route != "" {
			route = " -l rollcall.route=" + route
		}
		fmt.Fprintf(out, "Next, run a container. Replace 8080 with its port, and /healthz with its health check:%s\n",
			indent([]string{
				fmt.Sprintf(`%s -p %s -l rollcall.service=shop \`, run, publishFlag(p.address)),
				fmt.Sprintf(" %s -l rollcall.health=/healthz my/shop", route),
			}))
		printPodmanAdvice(out, m.podman)
	case m.isServer() || m.role == joinclient.Upstream:
		if route != "" {
			route = " --route " + route
		}
		fmt.Fprintf(out, "Next, run an application:\n    rollcall run --service shop --port 9000 --health /healthz%s -- ./shop\n", route)
	default:
		fmt.Fprintln(out, "Next: rollcall status")
	}
	if hasEnvoy && !p.servesHTTPS {
		fmt.Fprintf(out, "Call a service by its name:\n    curl -H 'Host: shop' http://%s/\n", plainListener)
	}
}
