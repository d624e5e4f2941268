package harness

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// StartPrometheus starts a Prometheus with its own API on the given port. The returned function waits until Prometheus
// has exactly the given targets.
func (h *Fleet) StartPrometheus(port int, path, config string) (shows func(want ...string)) {
	h.T.Helper()
	h.StartConfigured(path, config, "--config.file=FILE", "--storage.tsdb.path=DIR/data",
		"--web.listen-address="+localfleet.LoopbackAddr(port))
	return func(want ...string) {
		h.T.Helper()
		slices.Sort(want)
		h.Eventually(fmt.Sprintf("Prometheus has %v", want), func(ctx context.Context) error {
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
