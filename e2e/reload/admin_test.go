package reload

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// postToPort sends a harmless change to the address of --admin.
func (r *reloadable) postToPort() harness.Response {
	return must.Get(harness.ReadResponse(http.Post("http://"+r.Addresses.Admin+"/reset_counters", "", nil)))(r.T)
}

// assertOnlySocketAcceptsChanges follows the advice in the port's refusal, and returns the socket's path.
func (r *reloadable) assertOnlySocketAcceptsChanges() string {
	t := r.T
	t.Helper()
	refusal := r.postToPort()
	advice := regexp.MustCompile(`--unix-socket '?([^' ]+)`).FindStringSubmatch(refusal.Text)
	if refusal.StatusCode != http.StatusForbidden || advice == nil {
		t.Fatalf("the port answers a POST with %d %q", refusal.StatusCode, refusal.Text)
	}
	socket := advice[1]
	if mode := must.Get(os.Stat(socket))(t).Mode(); mode != fs.ModeSocket|0o600 {
		t.Errorf("%s has the mode %s", socket, mode)
	}
	client := http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", socket) },
	}}
	must.Get(harness.ReadResponse(client.Post("http://localhost/logging?dubbo=trace", "", nil)))(t)
	harness.AssertContains(t, must.Get(harness.ReadResponse(client.Post("http://localhost/logging", "", nil)))(t).Text, "dubbo: trace")
	return socket
}

func TestOnlyTheAdminSocketAcceptsChanges(t *testing.T) {
	harness.Parallel(t)
	r := newReloadable(t)
	r.startEchoing("")
	link := r.assertOnlySocketAcceptsChanges()
	first := must.Get(os.Readlink(link))(t)
	oldGeneration := harness.ChildOf(t, r.supervisor.PID())
	r.reload(0)
	r.awaitGone("the old generation exits", oldGeneration)
	if after := r.assertOnlySocketAcceptsChanges(); after != link || link != r.socket+".admin" {
		t.Errorf("the socket was %s and is %s, want %s.admin", link, after, r.socket)
	}
	must.NoError(t, r.supervisor.Signal(syscall.SIGTERM))
	harness.AwaitExit(t, r.supervisor, 0)
	for _, path := range []string{link, filepath.Dir(first)} {
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s is left behind: %v", path, err)
		}
	}
}

func TestOwnBootstrapGetsAnAdminSocketEvenInALongTemporaryDirectory(t *testing.T) {
	harness.Parallel(t)
	r := newReloadable(t)
	dir := filepath.Join(t.TempDir(), strings.Repeat("long", 30))
	must.NoError(t, os.Mkdir(dir, 0o700))
	file := r.WriteYAML("own.yaml", r.BootstrapWith("--dynamic", "--eds", r.Addresses.XDS))
	harness.Start(t, localfleet.Command{
		Name: "envoy",
		Path: harness.Binary,
		Args: []string{"envoy", "run", "--envoy", harness.EnvoyPath, "--bootstrap", file},
		Env:  []string{"TMPDIR=" + dir},
	})
	r.Eventually("Envoy is ready", r.Admin.Ready)
	r.assertOnlySocketAcceptsChanges()
}
