//go:build long

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// traced is what a collector prints of one request.
type traced struct {
	ResourceSpans []struct {
		ScopeSpans []struct {
			Spans []struct {
				TraceID, Name string
				Attributes    []struct {
					Key   string
					Value struct{ StringValue string }
				}
			}
		}
	}
}

// The receiver of the real OpenTelemetry collector takes a trace of each change.
func TestLongCollectorReceivesTracesOfChanges(t *testing.T) {
	t.Parallel()
	dir, addr := t.TempDir(), localfleet.LoopbackAddr(mustFunc(localfleet.FreePort())(t))
	if out, err := exec.CommandContext(t.Context(), "go", "-C", "testdata/collector", "build", "-o", dir, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	collector := mustFunc(localfleet.Start(localfleet.Command{Name: "collector", Path: filepath.Join(dir, "collector"), Args: []string{addr}, LogFile: filepath.Join(dir, "log")}))(t)
	t.Cleanup(collector.Kill)
	h := newHarness(t)
	h.Binary = wrapBinary(t, h.Binary, "export OTEL_EXPORTER_OTLP_ENDPOINT=http://"+addr)
	h.eds()
	h.envoy(envoy.DeltaADS, "--node-id", "edge-7")
	u := h.upstream()
	h.awaitUpstreams(u)
	must(t, 0, u.Stop(testContext(t, waitTimeout)))
	h.eventually("there are two traces, of the start and the stop", func(context.Context) error {
		traces := make(map[string][]string)
		for line := range strings.Lines(collector.Log()) {
			var request traced
			if err := json.Unmarshal([]byte(line), &request); err != nil {
				return errors.New(line)
			}
			for _, s := range request.ResourceSpans[0].ScopeSpans[0].Spans {
				name := s.Name
				if name == "acknowledge" {
					name += " " + s.Attributes[0].Value.StringValue
				}
				traces[s.TraceID] = append(traces[s.TraceID], name)
			}
		}
		for _, spans := range traces {
			if want := []string{"decide", "acknowledge edge-7", "change of " + h.Service}; !slices.Equal(spans, want) {
				return fmt.Errorf("a trace has %v, want %v", spans, want)
			}
		}
		if len(traces) != 2 {
			return fmt.Errorf("there are %d", len(traces))
		}
		return nil
	})
}
