package consul

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Consul's own client reads all that it asks for, and its query is answered when an endpoint dies.
func TestConsulsClientFollowsTheFleet(t *testing.T) {
	harness.Parallel(t)
	dir := t.TempDir()
	harness.GoBuild(t, "e2e/testdata/consul", dir)
	h := harness.New(t)
	h.AddEDS("--consul")
	first, second := h.AddUpstream("--tag", "version=2", "--az", "eu-a", "--weight", "5"), h.AddUpstream()
	h.Eventually("both endpoints are served", func(ctx context.Context) error {
		var list []any
		err := h.API.Get(ctx, "/v1/catalog/service/"+h.Service, &list)
		if err == nil && len(list) != 2 {
			err = fmt.Errorf("there are %d", len(list))
		}
		return err
	})
	reader := must.Get(localfleet.Start(localfleet.Command{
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
		h.Eventually(fmt.Sprintf("the reader has %q", want), func(context.Context) error {
			lines := strings.Split(strings.TrimSpace(reader.Log()), "\n")
			got := strings.Fields(lines[len(lines)-1])
			if len(got) == 0 || got[0] != "serving" || !slices.Equal(slices.Sorted(slices.Values(got[1:])), want) {
				return fmt.Errorf("its log ends with %q", lines[len(lines)-1])
			}
			return nil
		})
	}
	serving(first, second)
	h.AwaitLogLine(reader, "datacenter "+h.Pool, "leader "+h.Addresses.HTTP, "known true", "tags [version=2]")
	h.AwaitLogLine(reader, "endpoint "+first.ID, "127.0.0.1", fmt.Sprint(first.Port), "map[version:2]", " 5 eu-a")
	killed := time.Now()
	first.Kill()
	serving(second)
	t.Logf("Consul's client knows of a death after %v", time.Since(killed).Round(time.Millisecond))
}
