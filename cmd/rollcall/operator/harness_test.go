package operator

import (
	"bytes"
	"context"
	"io"
	"net/netip"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/spf13/cobra"
	"go.uber.org/goleak"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/eds/edstest"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) {
	leakcheck.Main(m, goleak.IgnoreAnyFunction("github.com/rollcall-fleet/rollcall/cmd/rollcall/cli.(*nonBlockingWriter).run")) // It runs until the process exits.
}

// The ids of the members in a testAPI.
const (
	firstID  = "1f0c0000-2222-4333-8444-555555555555"
	secondID = "1f0cffff-2222-4333-8444-555555555555"
	otherID  = "77ab0000-2222-4333-8444-555555555555"
)

// testAPI is the API on a real store, with two hosts of "web" and one of "other".
type testAPI struct {
	*testing.T
	*edstest.Server
}

func newTestAPI(t *testing.T) *testAPI {
	t.Helper()
	return newTestAPIWith(t, member(firstID, "web", 8081), member(secondID, "web", 8082), member(otherID, "other", 8083))
}

func newTestAPIWith(t *testing.T, members ...*fleet.Member) *testAPI {
	t.Helper()
	r := &testAPI{t, edstest.Start(t, members...)}
	t.Setenv("ROLLCALL_SERVER", r.URL)
	t.Setenv("USER", "ann")
	return r
}

// overrides returns the active overrides from the API.
func (r *testAPI) overrides() []client.Override {
	r.Helper()
	c, err := client.New(client.Options{Servers: []string{r.URL}})
	if err != nil {
		r.Fatal(err)
	}
	defer c.Close()
	list, err := c.Overrides(r.Context(), "")
	if err != nil {
		r.Fatal(err)
	}
	return list.Value
}

func member(id, service string, port uint16) *fleet.Member {
	started := time.Now().Add(-time.Hour)
	return &fleet.Member{
		ID: uuid.MustParse(id), Role: fleet.RoleUpstream, Started: started, Version: fleet.FormatVersion, Service: service,
		Endpoint: fleet.Endpoint{
			Addr: netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), port), Weight: 10, Health: fleet.Healthy,
			Locality: fleet.Locality{Zone: "z1"}, Tags: map[string]string{"version": "2"},
		},
		Gossip: netip.MustParseAddrPort("127.0.0.1:7946"), Liveness: fleet.Alive, Since: started,
	}
}

// newRoot returns the rollcall command with only this package's subcommands.
func newRoot() *cobra.Command { return cli.Root(Commands()...) }

// result is the outcome of running rollcall.
type result struct {
	out  string
	code int
	err  error
}

// rollcall runs the command with these arguments.
func rollcall(ctx context.Context, args ...string) result {
	var out bytes.Buffer
	err := rollcallTo(ctx, &out, args...)
	if err == nil {
		return result{out: out.String()}
	}
	return result{out.String(), cli.ExitCode(err), err}
}

func rollcallTo(ctx context.Context, out io.Writer, args ...string) error {
	root := newRoot()
	root.SetOut(out)
	root.SetErr(io.Discard)
	root.SetArgs(args)
	return root.ExecuteContext(ctx)
}

// mustRun is like rollcall, but fails the test if the command fails.
func (r *testAPI) mustRun(args ...string) string {
	r.Helper()
	got := rollcall(r.Context(), args...)
	if got.err != nil {
		r.Fatalf("rollcall %q: %v", args, got.err)
	}
	return got.out
}
