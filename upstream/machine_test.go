package upstream_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
	"github.com/rollcall-fleet/rollcall/internal/testutil/simnet"
	"github.com/rollcall-fleet/rollcall/upstream"
)

// captureDefaultLog collects what slog.Default gets. The test must not be parallel.
func captureDefaultLog(t *testing.T) *logBuffer {
	buffer, previous := new(logBuffer), log.Writer()
	log.SetOutput(buffer)
	t.Cleanup(func() { log.SetOutput(previous) })
	return buffer
}

func TestWithMachineJoinsTheSavedPoolAndLogs(t *testing.T) {
	keys, dir := [][]byte{make([]byte, 32)}, t.TempDir()
	o := observe(t, gossip.Options{Fleet: "saved", Keys: keys})
	settings := fmt.Appendf(nil, "role: %q\nfleet: %q\naddress: %q\njoin: [%q]\nserver: [%q]\n",
		"upstream", "saved", "127.0.0.1", o.Self().Gossip, "https://127.0.0.1:1")
	if err := os.WriteFile(filepath.Join(dir, "machine.yaml"), settings, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := gossip.WriteKeyFile(filepath.Join(dir, "gossip.key"), keys); err != nil {
		t.Fatal(err)
	}
	t.Setenv("ROLLCALL_JOINED", dir)
	defaultLog := captureDefaultLog(t)

	o.awaitJoin(t, register(t, listen(t), shop, upstream.WithMachine()))
	defaultLog.await(t, "registered service=shop")

	ownLog, addr := new(logBuffer), netip.MustParseAddrPort(listen(t).Addr().String())
	reg, err := upstream.RegisterEndpoint(t.Context(), addr, upstream.Service{Name: "cache"}, logTo(ownLog), upstream.WithMachine())
	if err != nil {
		t.Fatal(err)
	}
	defer reg.Close()
	o.awaitJoin(t, reg)
	ownLog.await(t, "registered service=cache")
}

func TestUpstreamWithoutALoggerWarnsOnceIfItStaysAlone(t *testing.T) {
	const first, second = "10.0.0.7", "10.0.0.8"
	for name, tt := range map[string]struct {
		opts    []upstream.Option
		hasPeer bool
		want    string // The advice in the warning, or "" if there must be no warning.
	}{
		"no seed":             {want: "pass upstream.WithMachine()"},
		"an unreachable seed": {opts: []upstream.Option{upstream.WithSeeds(second + ":7946")}, want: "pass upstream.WithLogger"},
		"a reachable seed":    {opts: []upstream.Option{upstream.WithSeeds(second + ":7946")}, hasPeer: true},
		"a logger":            {opts: []upstream.Option{upstream.WithLogger(slog.New(slog.DiscardHandler))}},
	} {
		t.Run(name, func(t *testing.T) {
			defaultLog := captureDefaultLog(t)
			synctest.Test(t, func(t *testing.T) {
				network := simnet.New(1)
				start := func(ip string, opts ...upstream.Option) *upstream.Registration {
					addr := netip.MustParseAddr(ip)
					ctx := hostos.Simulated(network.AddMachine(addr).StartProcess()).Context(context.Background())
					opts = append(opts, upstream.WithGossip(netip.AddrPortFrom(addr, 7946)))
					reg, err := upstream.RegisterEndpoint(ctx, netip.AddrPortFrom(addr, 9001), shop, opts...)
					if err != nil {
						t.Fatal(err)
					}
					return reg
				}
				defer time.Sleep(time.Minute) // memberlist's last probes must end inside the bubble.
				if tt.hasPeer {
					defer start(second).Close()
				}
				defer start(first, tt.opts...).Close()
				time.Sleep(14 * time.Second)
				if early := defaultLog.String(); early != "" {
					t.Errorf("after 14 s, the log has %s", early)
				}
				time.Sleep(2 * time.Second)
				warning := defaultLog.String()
				if !strings.Contains(warning, tt.want) || (warning == "") != (tt.want == "") {
					t.Errorf("after 16 s, the log has %q, want %q", warning, tt.want)
				}
				time.Sleep(time.Minute)
				if later := defaultLog.String(); later != warning {
					t.Errorf("the log has grown to %s", later)
				}
			})
		})
	}
}
