package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness/netns"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// readmeHosts are the machines in the manual, each with the default ports for itself. Their
// addresses can be reached by other machines, so that flags which are missing there cause
// errors here, too.
type readmeHosts struct {
	t       *testing.T
	network *netns.Net
	home    string
	index   map[string]int // hosts by their address in the manual
	renames *strings.Replacer
}

func newReadmeHosts(t *testing.T, addrs ...string) *readmeHosts {
	t.Helper()
	prereq.NetworkNamespaces(t)
	network := mustFunc(netns.New(testContext(t, waitTimeout), len(addrs)))(t)
	t.Cleanup(func() {
		if err := network.Close(); err != nil {
			t.Error(err)
		}
	})
	m := &readmeHosts{t: t, network: network, home: t.TempDir(), index: make(map[string]int)}
	var renames []string
	for i, addr := range addrs {
		m.index[addr] = i
		renames = append(renames, addr, network.Addr(i))
	}
	m.renames = strings.NewReplacer(renames...)
	return m
}

// addr returns the address of a host in the manual.
func (m *readmeHosts) addr(host string) string { return m.network.Addr(m.index[host]) }

// startOn runs a command line on a host.
func (m *readmeHosts) startOn(host, line string) *localfleet.Process {
	m.t.Helper()
	program, args := m.network.Command(m.index[host], "", "")
	own := "env XDG_STATE_HOME=" + filepath.Join(m.home, host) // the rest of the folder is the same on all hosts, as after copying
	return terminal(m.t, m.home, strings.Join(append([]string{program}, args...), " ")+" "+own+" "+m.renames.Replace(line))
}

// api returns the API of an EDS server on a host.
func (m *readmeHosts) api(host string) *localfleet.API {
	return localfleet.NewAPIVia(localfleet.DefaultAddresses().HTTP, m.network.Dialer(m.index[host]))
}
