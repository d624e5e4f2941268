package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// buildClient builds a program that has Consul's own client into dir.
func buildClient(t *testing.T, dir, program string) {
	t.Helper()
	c := exec.CommandContext(t.Context(), "go", "build", "-o", dir, program)
	c.Dir = filepath.Join("testdata", "consul")
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", program, err, out)
	}
}

// Consul's own client reads all that it asks for, and its query is answered when an endpoint dies.
func TestConsulsClientFollowsTheFleet(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	buildClient(t, dir, ".")
	h := newHarness(t)
	h.eds("--consul")
	first, second := h.upstream("--tag", "version=2", "--az", "eu-a", "--weight", "5"), h.upstream()
	h.eventually("both endpoints are served", func(ctx context.Context) error {
		var list []any
		err := h.API.Get(ctx, "/v1/catalog/service/"+h.Service, &list)
		if err == nil && len(list) != 2 {
			err = fmt.Errorf("there are %d", len(list))
		}
		return err
	})
	reader := mustFunc(localfleet.Start(localfleet.Command{
		Name: "reader", Path: filepath.Join(dir, "consul"), Args: []string{h.Addresses.HTTP, h.Service}, LogFile: filepath.Join(dir, "log"),
	}))(t)
	t.Cleanup(func() {
		if reader.Kill(); t.Failed() {
			t.Logf("the reader:\n%s", reader.Tail(25))
		}
	})
	serving := func(us ...*localfleet.Upstream) {
		t.Helper()
		var want []string
		for _, u := range us {
			want = append(want, localfleet.LoopbackAddr(u.Port)+"=passing")
		}
		slices.Sort(want)
		h.eventually(fmt.Sprintf("the reader has %q", want), func(context.Context) error {
			lines := strings.Split(strings.TrimSpace(reader.Log()), "\n")
			got := strings.Fields(lines[len(lines)-1])
			if len(got) == 0 || got[0] != "serving" || !slices.Equal(slices.Sorted(slices.Values(got[1:])), want) {
				return fmt.Errorf("its log ends with %q", lines[len(lines)-1])
			}
			return nil
		})
	}
	serving(first, second)
	h.awaitLogLine(reader, "datacenter "+h.Pool, "leader "+h.Addresses.HTTP, "known true", "tags [version=2]")
	h.awaitLogLine(reader, "endpoint "+first.ID, "127.0.0.1", fmt.Sprint(first.Port), "map[version:2]", " 5 eu-a")
	killed := time.Now()
	first.Kill()
	serving(second)
	t.Logf("Consul's client knows of a death after %v", time.Since(killed).Round(time.Millisecond))
}
