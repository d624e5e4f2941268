package lan

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// StartFirstServer runs a command that starts an EDS server with --ip, and waits until its own machine has joined.
// The server gets a twin if the test needs one.
func (m *Machines) StartFirstServer(host, line string) *localfleet.Process {
	m.T.Helper()
	server := m.StartOn(host, line)
	must.NoError(m.T, server.Await(harness.Context(m.T), func(context.Context) error {
		_, err := os.Stat(filepath.Join(m.JoinedDir(host), "machine.yaml"))
		return err
	}))
	if harness.NeedsTwin(m.T) {
		m.startJoinedTwin(server, host, line)
	}
	return server
}

// AddServer joins host as another EDS server, starts it, and waits until the first server lists it for machines.
func (m *Machines) AddServer(rollcall, host, first, name, flags string) *localfleet.Process {
	m.T.Helper()
	m.Admit(rollcall, host, first, name, "--role eds --yes --from "+host)
	server := m.StartOn(host, rollcall+" eds "+flags)
	m.awaitListedServer(server, host, first)
	return server
}

func (m *Machines) awaitListedServer(server *localfleet.Process, host, first string) {
	m.T.Helper()
	harness.AwaitLog(m.T, server, "gossip has settled")
	m.AwaitOutput(first, "rollcall join; cat $ROLLCALL_JOINED/machine.yaml", host+":")
}

// StopServer stops an EDS server, and its twin if it has one, in an orderly way.
func (m *Machines) StopServer(server *localfleet.Process) {
	m.T.Helper()
	must.NoError(m.T, server.Stop(harness.Context(m.T)))
	if server == m.twin.of {
		m.StopServer(m.twin.Process)
	}
}

// Admit joins host to the fleet of server under the given name, using the binary rollcall.
func (m *Machines) Admit(rollcall, host, server, name, inviteFlags string) {
	m.T.Helper()
	line := m.Script(server, "rollcall invite "+inviteFlags)
	m.Script(host, rollcall+strings.TrimPrefix(line, "rollcall")+" --name "+name)
}

// Join runs the command invite on the machine at, and then the command that it prints on host.
func (m *Machines) Join(host, at, invite string) {
	m.T.Helper()
	line := m.Script(at, invite)
	typed := docs.Command(m.T, docs.MachinesPage, "rollcall join 10.0.0.5 TOKEN")
	if want := m.Renames.Replace(strings.TrimSuffix(typed, "TOKEN")); at == "10.0.0.5" && !strings.HasPrefix(line, want) {
		m.T.Errorf("the line is %q, and %s shows %q", line, docs.MachinesPage, want)
	}
	m.Script(host, line)
}

// JoinWithToken runs a join command of the manual on a host, with the token from the output of `rollcall invite`.
func (m *Machines) JoinWithToken(host, command, invitation string) {
	m.T.Helper()
	words := strings.Fields(invitation)
	m.Script(host, strings.Replace(command, "TOKEN", words[len(words)-1], 1))
}
