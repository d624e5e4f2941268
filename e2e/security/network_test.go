package security

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/netns"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// The attacker has the key. It joins members that accept everyone, and these announce it to the EDS
// server.
func TestProcessOutsideTheAllowedCIDRCannotJoinEvenWithTheKey(t *testing.T) {
	harness.Parallel(t)
	s := newSecrets(t)
	m := harness.NewFaultMachines(t, scenarios.Options{MemberFlags: s.member(), ServerFlags: []string{"--allow-cidr", "10.77.0.0/30"}, SpareHosts: 1}, 2) // .1 to .3
	outside := m.Net.Addr(3)
	must.NoError(t, m.StartUpstream(3, "--join", m.Net.Addr(1)+":7946"))
	harness.Eventually(t, func(ctx context.Context) error {
		n, err := harness.Metric(ctx, m.API, `rollcall_gossip_refused_total{cause="stranger"}`)
		if err == nil && n < 2 { // directly, and through other members
			err = fmt.Errorf("%v strangers are counted", n)
		}
		return err
	})
	harness.AssertKeepsEndpoints(t, m, 2*time.Second)
	must.NoError(t, m.CheckEndpointCount(harness.Context(t), 2)) // and no other network
	var got struct{ Members []struct{ Gossip string } }
	must.NoError(t, m.API.Get(harness.Context(t), "/members", &got))
	if len(got.Members) != 3 {
		t.Errorf("the members are %+v", got.Members)
	}
	for _, one := range got.Members {
		if one.Gossip == outside+":7946" {
			t.Errorf("%s is a member", outside)
		}
	}
}

// An EDS server refuses each address that other machines can reach, with an error that names the
// flags to set. With --insecure it opens the address and logs a warning.
func TestUnprotectedReachablePortRequiresTheInsecureFlag(t *testing.T) {
	harness.Parallel(t)
	prereq.NetworkNamespaces(t)
	network := must.Get(netns.New(harness.Context(t), 2))(t)
	t.Cleanup(func() { must.NoError(t, network.Close()) })
	here := network.Addr(0)
	for flag, c := range map[string]struct{ port, lock string }{
		"--gossip": {"7946", "--gossip-key-file FILE (rollcall keygen gossip makes one)"},
		"--xds":    {"18000", "--xds-cert FILE --xds-key FILE --xds-client-ca FILE (rollcall certs init makes some for trials)"},
		"--http":   {"8080", "--http-cert FILE --http-key FILE with --http-tokens FILE (rollcall keygen token) or --http-client-ca FILE"},
	} {
		at := net.JoinHostPort(here, c.port)
		start := func(args ...string) *localfleet.Process {
			t.Helper()
			dir := t.TempDir()
			path, all := network.Command(0, harness.Binary, append([]string{"eds", flag, at, "--data-dir", dir}, args...)...)
			p := harness.Start(t, localfleet.Command{Name: "eds " + flag, Path: path, Args: all, LogFile: filepath.Join(dir, "log")})
			return p
		}
		refused := start()
		_ = refused.Wait(harness.Context(t))
		want := fmt.Sprintf("%s %s can be reached from other machines without authentication: pass %s\nor pass a loopback address, or --insecure to allow access without authentication\n", flag, here, c.lock)
		if log := refused.Log(); refused.ExitCode() != 2 || !strings.Contains(log, want) {
			t.Errorf("%s: exit code %d, want 2 and %q:\n%s", flag, refused.ExitCode(), want, log)
		}

		opened := start("--insecure")
		must.NoError(t, opened.Await(harness.Context(t), func(ctx context.Context) error {
			conn, err := network.Dialer(1)(ctx, "tcp", at) // from another machine
			if err == nil {
				err = conn.Close()
			}
			return err
		}))
		harness.AwaitLog(t, opened, `level=WARN msg="--insecure leaves an address open to every machine that can reach it" open="`+flag+" "+here+`" lock="`+c.lock)
		must.NoError(t, opened.Stop(harness.Context(t)))
	}
}
