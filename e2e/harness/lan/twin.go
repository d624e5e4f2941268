package lan

import (
	"regexp"
	"strings"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// twinHost is the additional machine on which the twin of an EDS server runs. See [harness.NeedsTwin].
const twinHost = "10.0.1.1"

// twin is the second EDS server of a test that starts only one.
type twin struct {
	*localfleet.Process
	of        *localfleet.Process
	hasJoined bool // The fleet uses rollcall join, which tells the Envoys of both servers.
}

// StartOnlyServer runs a command that starts a fleet's only EDS server with --insecure, and waits until it is ready.
// The server gets a twin if the test needs one.
func (m *Machines) StartOnlyServer(host, line string) *localfleet.Process {
	m.T.Helper()
	server := m.StartOn(host, line)
	must.NoError(m.T, server.Await(harness.Context(m.T), m.API(host).Ready))
	if harness.NeedsTwin(m.T) {
		line = strings.ReplaceAll(line, host, twinHost) + " --join " + host + " --xds " + twinHost + ":18000"
		m.twin = twin{Process: m.StartOn(twinHost, line), of: server}
		must.NoError(m.T, m.twin.Await(harness.Context(m.T), m.API(twinHost).Ready))
		m.Eventually(harness.HasPolledPeer(m.API(host), m.Addr(twinHost)+":7946"))
		m.Eventually(harness.HasPolledPeer(m.API(twinHost), m.Addr(host)+":7946"))
	}
	return server
}

// startJoinedTwin starts the twin of a server with --ip, which the command line has started on host.
func (m *Machines) startJoinedTwin(server *localfleet.Process, host, line string) {
	m.T.Helper()
	if !m.twin.hasJoined {
		m.Admit("rollcall", twinHost, host, "twin", "--role eds --yes --from "+twinHost)
	}
	m.twin = twin{Process: m.StartOn(twinHost, line+" --ip "+twinHost), of: server, hasJoined: true}
	m.awaitListedServer(m.twin.Process, twinHost, host)
}

var envoyCommand = regexp.MustCompile(`rollcall envoy (run|bootstrap)`)

// addTwinFlag adds the twin, if there is one, to a command line that configures an Envoy.
func (m *Machines) addTwinFlag(line string) string {
	if m.twin.Process == nil || m.twin.hasJoined {
		return line
	}
	flags := " --eds " + twinHost + ":18000"
	if !strings.Contains(line, " --eds ") {
		// These defaults of rollcall envoy run apply only without --eds.
		flags += " --eds 127.0.0.1:18000 --server 127.0.0.1:8080"
	}
	return envoyCommand.ReplaceAllString(line, "$0"+flags)
}
