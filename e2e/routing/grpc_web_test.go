package routing

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
)

const (
	grpcWebType = "application/grpc-web+proto"
	// grpcWebCall is the head of a gRPC-Web request, to which the host must be appended.
	grpcWebCall = "POST /a.B/C HTTP/1.1\r\nContent-Length: 0\r\nContent-Type: " + grpcWebType + "\r\nHost: "
)

func TestGRPCWebIsConvertedOnlyForServicesThatSpeakHTTP2(t *testing.T) {
	harness.Parallel(t)
	for _, kind := range []listenerKind{dynamicListener, httpsListener} {
		t.Run(string(kind), func(t *testing.T) {
			harness.Parallel(t)
			const other, split = "other.example.test", "split.example.test"
			f := newFrontProxy(t, kind, "--grpc-web")
			f.register(other)
			f.Rollcall("route", "set", split, appHost+"=1", other+"=1")
			f.awaitGRPCWebOutcomes(split, "unchanged over HTTP/1.1")

			f.Rollcall("set", other, "--protocol", "h2", "--sticky")
			f.awaitGRPCWebOutcomes(other, "converted over HTTP/2.0")
			f.awaitGRPCWebOutcomes(appHost, "unchanged over HTTP/1.1")
			f.awaitGRPCWebOutcomes(split, "converted over HTTP/2.0", "unchanged over HTTP/1.1")

			f.Rollcall("set", other, "--protocol", "http1")
			f.awaitGRPCWebOutcomes(other, "unchanged over HTTP/1.1")
		})
	}
}

// awaitGRPCWebOutcomes waits until a batch of gRPC-Web requests for host reaches the application in each of the wanted
// ways, and in no other.
func (f *frontProxy) awaitGRPCWebOutcomes(host string, want ...string) {
	f.T.Helper()
	f.Eventually("gRPC-Web requests for "+host, func(ctx context.Context) error {
		seen := make(map[string]bool)
		for range 12 {
			got, err := f.tryExchange(ctx, grpcWebCall+host)
			if err != nil {
				return err
			}
			var request receivedRequest
			if err := json.Unmarshal([]byte(got.Text), &request); err != nil || got.StatusCode != http.StatusOK {
				return fmt.Errorf("status %d, body %q", got.StatusCode, got.Text)
			}
			outcome := "unchanged"
			if !strings.Contains(request.Header.Get("Content-Type"), "grpc-web") {
				outcome = "converted"
			}
			seen[outcome+" over "+request.Proto] = true
		}
		if got := slices.Sorted(maps.Keys(seen)); !slices.Equal(got, want) {
			return fmt.Errorf("they arrive as %q, want %q", got, want)
		}
		return nil
	})
}
