package status

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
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
func TestReleaseCollectorReceivesTracesOfChanges(t *testing.T) {
	harness.Parallel(t)
	dir, addr := t.TempDir(), localfleet.LoopbackAddr(harness.FreePort(t))
	harness.GoBuild(t, "e2e/testdata/collector", dir)
	collector := harness.Start(t, localfleet.Command{Name: "collector", Path: filepath.Join(dir, "collector"), Args: []string{addr}, LogFile: filepath.Join(dir, "log")})
	must.NoError(t, collector.Await(harness.Context(t), func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	}))
	h := harness.New(t)
	h.Binary = harness.WrapBinary(t, h.Binary, "export OTEL_EXPORTER_OTLP_ENDPOINT=http://"+addr)
	h.AddEDS()
	h.AddEnvoy(envoy.DeltaADS, "--node-id", "edge-7")
	awaitTraces := func(n int) {
		t.Helper()
		h.Eventually(fmt.Sprintf("the collector has %d traces", n), func(context.Context) error {
			return checkTraces(collector.Log(), n, []string{"decide", "acknowledge edge-7", "change of " + h.Service})
		})
	}
	u := h.AddUpstream()
	h.AwaitUpstreams(u)
	awaitTraces(1)
	must.NoError(t, u.Stop(harness.Context(t)))
	awaitTraces(2)
}

// checkTraces returns an error unless a collector's output has n traces, each with the wanted spans.
func checkTraces(output string, n int, want []string) error {
	traces := make(map[string][]string)
	for line := range strings.Lines(output) {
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
		if !slices.Equal(spans, want) {
			return fmt.Errorf("a trace has %v, want %v", spans, want)
		}
	}
	if len(traces) != n {
		return fmt.Errorf("there are %d", len(traces))
	}
	return nil
}
