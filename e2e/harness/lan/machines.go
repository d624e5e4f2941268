// Package lan gives a test several machines on a private network, and runs shell commands on them. It needs root.
package lan

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/netns"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// Machines are network namespaces, each with the default ports to itself. Tests refer to a machine by its address in
// the manual, such as 10.0.0.5, which is replaced by its real address in every command.
type Machines struct {
	T       *testing.T
	Network *netns.Net
	Home    string            // The home and working directory of every machine.
	Index   map[string]int    // Each machine's number in Network, by its address in the manual.
	Renames *strings.Replacer // Replaces the manual's addresses with the real ones.

	twin twin // Zero unless the EDS server has a twin.
}

// New creates a machine for each address. They are removed when the test ends.
func New(t *testing.T, addrs ...string) *Machines {
	t.Helper()
	prereq.NetworkNamespaces(t)
	if harness.NeedsTwin(t) {
		addrs = append(slices.Clone(addrs), twinHost)
	}
	network := must.Get(netns.New(harness.Context(t), len(addrs)))(t)
	t.Cleanup(func() {
		if err := network.Close(); err != nil {
			t.Error(err)
		}
	})
	m := &Machines{T: t, Network: network, Home: t.TempDir(), Index: make(map[string]int)}
	var renames []string
	for i, addr := range addrs {
		m.Index[addr] = i
		renames = append(renames, addr, network.Addr(i))
	}
	m.Renames = strings.NewReplacer(renames...)
	return m
}

// Addr returns the real address of a machine.
func (m *Machines) Addr(host string) string { return m.Network.Addr(m.Index[host]) }

// JoinedDir returns the directory in which rollcall join saves a machine's keys and settings.
func (m *Machines) JoinedDir(host string) string {
	return filepath.Join(m.Home, fmt.Sprint("machine-", m.Index[host]))
}

// DataDir returns the default --data-dir of a host.
func (m *Machines) DataDir(host string) string { return filepath.Join(m.Home, host, "rollcall") }

// WriteFile creates a file in the home directory, along with its parent directories.
func (m *Machines) WriteFile(name, text string) {
	m.T.Helper()
	path := filepath.Join(m.Home, name)
	must.NoError(m.T, os.MkdirAll(filepath.Dir(path), 0o700))
	must.NoError(m.T, os.WriteFile(path, []byte(text), 0o600))
}

// Dialer returns a function that opens connections from a machine.
func (m *Machines) Dialer(host string) localfleet.Dial { return m.Network.Dialer(m.Index[host]) }

// API returns the API of an EDS server on a host.
func (m *Machines) API(host string) *localfleet.API {
	return localfleet.NewAPIVia(localfleet.DefaultAddresses().HTTP, m.Dialer(host))
}

// Get sends a GET request from a machine, with a bearer token unless that is empty.
func (m *Machines) Get(client *http.Client, host, url, token string) (status int, body string, err error) {
	transport := &http.Transport{DialContext: m.Dialer(host)}
	defer transport.CloseIdleConnections()
	client.Transport = transport
	req := must.Get(http.NewRequestWithContext(m.T.Context(), http.MethodGet, url, nil))(m.T)
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := client.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(b), err
}

// Eventually repeats check until it succeeds.
func (m *Machines) Eventually(check func(ctx context.Context) error) {
	m.T.Helper()
	harness.Eventually(m.T, check)
}

// AwaitEndpoint waits, while p runs, until the only host of a service has this address.
func (m *Machines) AwaitEndpoint(p *localfleet.Process, api *localfleet.API, service, addr string) {
	m.T.Helper()
	err := p.Await(harness.Context(m.T), func(ctx context.Context) error {
		s, err := api.Service(ctx, service)
		if err == nil && (len(s.Hosts) != 1 || s.Hosts[0].IP != addr || !s.Hosts[0].Served) {
			err = fmt.Errorf("want one host that is served, %s, got %+v", addr, s.Hosts)
		}
		return err
	})
	if err != nil {
		m.T.Fatal(err)
	}
}

// AwaitEnvoyResponse waits until an Envoy on a host answers for myservice.
func (m *Machines) AwaitEnvoyResponse(p *localfleet.Process, host string) {
	m.T.Helper()
	client := testfleet.NewClientVia(localfleet.DefaultAddresses().Listener, false, m.Dialer(host)).WithHost("myservice")
	m.T.Cleanup(client.Close)
	must.NoError(m.T, p.Await(harness.Context(m.T), func(ctx context.Context) error { return client.Get(ctx).Failure() }))
}
