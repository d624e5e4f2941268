package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// program starts another program with a file of configuration.
func (h *harness) program(path, config string, args ...string) {
	h.t.Helper()
	dir := h.t.TempDir()
	file := filepath.Join(dir, "config.yml")
	must(h.t, 0, os.WriteFile(file, []byte(config), 0o600))
	for i := range args {
		args[i] = strings.NewReplacer("DIR", dir, "FILE", file).Replace(args[i])
	}
	p := mustFunc(localfleet.Start(localfleet.Command{Name: filepath.Base(path), Path: path, Dir: dir, LogFile: filepath.Join(dir, "log"), Args: args}))(h.t)
	h.t.Cleanup(func() {
		if p.Kill(); h.t.Failed() {
			h.t.Logf("%s:\n%s", p.Name, p.Tail(25))
		}
	})
}

// prometheusOn starts a Prometheus with its own API on the given port. The returned function waits until Prometheus has
// exactly the given targets.
func (h *harness) prometheusOn(port int, path, config string) (shows func(want ...string)) {
	h.t.Helper()
	h.program(path, config, "--config.file=FILE", "--storage.tsdb.path=DIR/data", "--web.listen-address="+localfleet.LoopbackAddr(port))
	return func(want ...string) {
		h.t.Helper()
		slices.Sort(want)
		h.eventually(fmt.Sprintf("Prometheus has %v", want), func(ctx context.Context) error {
			got, err := targetsOf(ctx, port)
			if err == nil && !slices.Equal(got, want) {
				err = fmt.Errorf("it has %v", got)
			}
			return err
		})
	}
}

// targetsOf returns the address, service and state of each target, sorted.
func targetsOf(ctx context.Context, port int) (list []string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+localfleet.LoopbackAddr(port)+"/api/v1/targets", nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	var answer struct {
		Data struct {
			ActiveTargets []struct{ Labels map[string]string }
		}
	}
	err = json.NewDecoder(resp.Body).Decode(&answer)
	for _, t := range answer.Data.ActiveTargets {
		list = append(list, t.Labels["instance"]+" "+t.Labels["service"]+" "+t.Labels["state"])
	}
	slices.Sort(list)
	return list, err
}
