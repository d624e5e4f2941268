package machines

import (
	"encoding/json"
	"regexp"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

const day = 24 * time.Hour

// shiftCertificate gives an EDS server's machine the certificate of a day on which the clock had that offset.
func shiftCertificate(m *lan.Machines, host string, offset time.Duration) {
	m.T.Helper()
	var authority struct{ CAs []struct{ Cert, Key []byte } }
	must.NoError(m.T, json.Unmarshal([]byte(machineFile(m, host, "authority")), &authority))
	ca := must.Get(certs.ParseCA(authority.CAs[0].Cert, authority.CAs[0].Key))(m.T)
	dir := joinclient.Dir(m.JoinedDir(host))
	chain := must.Get(ca.Sign(certs.Leaf{Validity: offset + 90*day, Backdate: -offset}, must.Get(dir.PublicKey())(m.T)))(m.T)
	must.NoError(m.T, dir.ReplaceCertificate(chain))
}

// advisedCommand returns the command with the given prefix from the error that a locked-out machine prints.
func advisedCommand(m *lan.Machines, host, prefix string) string {
	m.T.Helper()
	out := m.RequireResult(host, "rollcall invite", "`"+prefix, "exit code 1")
	return regexp.MustCompile("`(" + prefix + "[^`]*)`").FindStringSubmatch(out)[1]
}

func TestOnlyServerReadmitsItsMachineUnlessItIsRevoked(t *testing.T) {
	harness.Parallel(t)
	const first, start = "10.0.0.5", "rollcall eds --ip 10.0.0.25 --fleet shop"
	j := newLiteralHosts(t, first)
	j.Script(first, "ip addr add 10.0.0.25/24 dev eth0")
	server := j.StartFirstServer(first, start)
	const identity = "rollcall join >/dev/null; cd $ROLLCALL_JOINED; cat machine.yaml addresses.json"
	before := j.Script(first, identity)

	// The clock is corrected while the server runs.
	shiftCertificate(j, first, 40*day)
	j.AwaitOutput(first, identity, before)

	j.StopServer(server)
	shiftCertificate(j, first, -100*day)
	j.RequireResult(first, "rollcall status", "start the EDS server on this machine")
	server = j.StartOn(first, start)
	j.AwaitOutput(first, identity, before)

	j.Script(first, "rollcall machines revoke --yes $(rollcall machines | awk 'NR == 2 { print $1 }')")
	j.RequireResult(first, "rollcall join", "revoked")
	j.StopServer(server)
	shiftCertificate(j, first, -100*day)
	harness.AwaitLog(t, j.StartOn(first, start), "the machine was revoked")
	j.Script(first, advisedCommand(j, first, "rm "))
	j.AwaitOutput(first, "rollcall join", "at 10.0.0.25, is in the fleet shop as eds")
	j.Script(first, "rollcall invite")
}

func TestAdviceReadmitsTheMachinesOfSeveralServers(t *testing.T) {
	harness.Parallel(t)
	const first, second = "10.0.0.5", "10.0.0.6"
	j := newLiteralHosts(t, first, second)
	one := j.StartFirstServer(first, "rollcall eds --ip 10.0.0.5")
	two := j.AddServer("rollcall", second, first, "second", "")
	j.StopServer(two)
	j.StopServer(one)
	shiftCertificate(j, first, -100*day)
	shiftCertificate(j, second, 40*day)
	one, two = j.StartOn(first, "rollcall eds"), j.StartOn(second, "rollcall eds")
	harness.AwaitLog(t, one, "another EDS server may have revoked")
	harness.AwaitLog(t, two, "another EDS server may have revoked")

	j.Script(second, advisedCommand(j, second, "rm "))
	j.AwaitOutput(second, "rollcall join", "second, at 10.0.0.6, is in the fleet rollcall as eds")

	invite := advisedCommand(j, first, "rollcall invite")
	j.AssertOutput(first, j.Script(second, invite+" --yes"), "at 10.0.0.5, is in the fleet rollcall as eds")
	j.Script(first, "rollcall invite")
}
