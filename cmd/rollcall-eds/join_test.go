package main

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/joinclient/jointest"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// startInvitingServer starts a server that lets machines in, and returns where this one keeps what it gets.
func startInvitingServer(t *testing.T) (*jointest.Server, joinclient.Dir) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "machine")
	t.Setenv("ROLLCALL_JOINED", dir)
	return jointest.Start(t, jointest.NewAuthority(t), jointest.Loopback), joinclient.Dir(dir)
}

func TestJoinSaysWhatTheMachineMayDoAndWhatIsNext(t *testing.T) {
	t.Setenv("ENVOY", "")
	t.Setenv("PATH", "")
	for role, want := range map[joinclient.Role][]string{
		joinclient.Upstream: {"can register endpoints", "Random ports on this machine are closed to the EDS server (no route)", "2h0m0s behind", "Next: rollcall upstream -p 8081"},
		joinclient.Envoy:    {"can discover services", "There is no Envoy on the PATH", "Next: rollcall envoy run --dynamic"},
		joinclient.EDS:      {"invite other machines", "Next: rollcall eds"},
		joinclient.Operator: {"can set overrides", "Next: rollcall status"},
	} {
		s, folder := startInvitingServer(t)
		s.Set(func(a *joinclient.Response) {
			if a.Role = role; role == joinclient.Upstream {
				a.UnreachableReason, a.Now = "no route", time.Now().Add(2*time.Hour)
			}
		})
		said, err := invoke(t, "join", s.Addr, s.CA.Token())
		if err != nil || !strings.HasPrefix(said, "web, at 127.0.0.1, is in the fleet shop as "+string(role)) {
			t.Errorf("%s: %q, %v", role, said, err)
		}
		for _, part := range want {
			if !strings.Contains(said, part) {
				t.Errorf("%s: %q is not in\n%s", role, part, said)
			}
		}
		if said, err := invoke(t, "join"); err != nil || strings.Contains(said, "Next") {
			t.Errorf("%s: renewing says %q, %v", role, said, err)
		}
		if _, err := invoke(t, "leave"); err != nil || folder.Joined() {
			t.Errorf("%s: leaving: %v", role, err)
		}
	}
	if _, err := invoke(t, "join"); err == nil || !strings.Contains(err.Error(), "has not joined") {
		t.Errorf("without arguments: %v", err)
	}
}

func TestInvitationInTheEnvironmentIsForTheFirstStart(t *testing.T) {
	s, folder := startInvitingServer(t)
	t.Setenv("ROLLCALL_LOG_LEVEL", "error")
	for _, tt := range []struct {
		line  string
		joins bool
	}{
		{"register --check --service s --address 127.0.0.1:1", false}, {"ping", false},
		{"register --start-timeout 1ms --service s --address 127.0.0.1:1", true},
		{"register --start-timeout 1ms --service s --address 127.0.0.1:1", true}, // it has joined
	} {
		t.Setenv("ROLLCALL_INVITATION", s.Addr+"/"+s.CA.Token())
		_, _ = invoke(t, strings.Fields(tt.line)...)
		if folder.Joined() != tt.joins {
			t.Fatalf("%s: it has joined: %t", tt.line, folder.Joined())
		}
		if os.Getenv("ROLLCALL_INVITATION") != "" {
			t.Errorf("%s: programs that it starts have the invitation", tt.line)
		}
	}
	if asked, _ := s.Requests(); len(asked) != 1 {
		t.Errorf("the server was asked %d times", len(asked))
	}
}

// An EDS server of one's own is another fleet than the one that its machine has joined, unless that has let it in as an EDS server.
func TestServerBeginsWithWhatItsMachineMayShare(t *testing.T) {
	for role, shares := range map[string]bool{"upstream": false, "eds": true} {
		dir := machineOf(t, role)
		if shares {
			if err := os.WriteFile(filepath.Join(dir, "authority"), []byte("{}"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		opts := eds.Options{Machines: eds.Machines{Join: true}}
		if err := prepareInvitations(&opts, joinclient.Dir(dir)); err != nil {
			t.Fatal(err)
		}
		if m := opts.Machines; (m.Keys != nil) != shares || (m.Authority != nil) != shares || (len(m.Known) == 2) != shares || m.Here != nil {
			t.Errorf("%s: %+v", role, m)
		}
	}
}

func TestServerKeepsWhatItsMachineHasAsLongAsItRuns(t *testing.T) {
	s, folder := startInvitingServer(t)
	s.Set(func(a *joinclient.Response) { a.Role = joinclient.EDS })
	opts := eds.Options{Machines: eds.Machines{Join: true}, Logger: slog.New(slog.DiscardHandler)}
	if err := prepareInvitations(&opts, folder); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); opts.Machines.Here(ctx, s.Addr, s.CA.Token()) }()
	for end := time.Now().Add(20 * time.Second); !folder.Joined() && time.Now().Before(end); {
		time.Sleep(time.Millisecond) // This paces the poll.
	}
	select {
	case <-ended:
		t.Error("nothing renews what the machine has")
	case <-time.After(50 * time.Millisecond):
	}
	stop()
	<-ended
}

// discovery is a port for gRPC, whose clients have to connect again and again.
type discovery struct {
	net.Listener
	shown chan string // the serial numbers of the certificates that clients show
}

func startDiscovery(ctx context.Context, t *testing.T, s *jointest.Server, running *sync.WaitGroup) *discovery {
	t.Helper()
	config := s.TLS.Clone()
	config.NextProtos, config.ClientAuth = []string{"h2"}, tls.RequireAndVerifyClientCert
	lis, err := tls.Listen("tcp", "127.0.0.1:0", config)
	if err != nil {
		t.Fatal(err)
	}
	d := &discovery{lis, make(chan string)}
	context.AfterFunc(ctx, func() { _ = lis.Close() })
	running.Go(func() {
		for {
			conn, err := lis.Accept()
			if err != nil {
				return
			}
			if c := conn.(*tls.Conn); c.HandshakeContext(ctx) == nil {
				select {
				case d.shown <- c.ConnectionState().PeerCertificates[0].SerialNumber.String():
				case <-ctx.Done():
				}
			}
			_ = conn.Close()
		}
	})
	return d
}

// another waits until a client shows another certificate than one.
func (d *discovery) another(ctx context.Context, t *testing.T, than string) (serial string) {
	t.Helper()
	for serial = than; serial == than; {
		select {
		case serial = <-d.shown:
		case <-ctx.Done():
			t.Fatalf("Envoy shows no certificate but %q", than)
		}
	}
	return serial
}

func TestEnvoyFollowsWhatTheMachineRenews(t *testing.T) {
	s, _ := startInvitingServer(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	first, second := startDiscovery(ctx, t, s, &running), startDiscovery(ctx, t, s, &running)
	s.Backdate(31 * 24 * time.Hour) // so that the next one is due
	s.Set(func(a *joinclient.Response) { a.Role, a.Servers[0].XDS = joinclient.Envoy, first.Addr().String() })
	if _, err := invoke(t, "join", s.Addr, s.CA.Token()); err != nil {
		t.Fatal(err)
	}
	bootstrap, err := invoke(t, "envoy", "bootstrap", "--dynamic", "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	path, err := envoy.Find("")
	if err != nil {
		prereq.Missing(t, "%v", err)
	}
	running.Go(func() { // without the command, which looks itself why the server is silent
		if err := envoy.Run(ctx, envoy.RunOptions{Path: path, Bootstrap: []byte(bootstrap), LogLevel: "off"}); err != nil && ctx.Err() == nil {
			t.Error(err)
		}
	})
	old := first.another(ctx, t, "")
	if _, err := invoke(t, "join"); err != nil {
		t.Fatal(err)
	}
	first.another(ctx, t, old)
	s.Set(func(a *joinclient.Response) { a.Servers[0].XDS = second.Addr().String() })
	if _, err := invoke(t, "join"); err != nil {
		t.Fatal(err)
	}
	second.another(ctx, t, old)
}
