package trace

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

var epoch = time.Unix(1_700_000_000, 0)

// change was sent 40 ms after epoch, and acknowledged by two clients.
func change() ledger.Removal {
	return ledger.Removal{
		Service: "web", Endpoints: []ledger.AffectedEndpoint{{Addr: netip.MustParseAddrPort("10.0.0.7:80"), ID: uuid.UUID{7}}}, At: epoch.Add(40 * time.Millisecond),
		Clients: 2, Median: 3 * time.Millisecond, Worst: []ledger.SlowClient{{Node: "edge-2", Took: 50 * time.Millisecond}, {Node: "edge-1", Took: 3 * time.Millisecond}},
	}
}

// tracerWithUpdates returns a Tracer that has seen a member change at the given times after epoch.
func tracerWithUpdates(opts Options, at ...time.Duration) *Tracer {
	opts.Files = &reload.Watcher{Logger: slog.New(slog.DiscardHandler)}
	t := New(opts)
	for _, d := range at {
		t.recordMemberUpdates(&registry.Snapshot{Members: []*fleet.Member{{ID: uuid.UUID{7}, Since: epoch.Add(d)}}})
	}
	return t
}

func TestTraceBeginsWithTheMessageOfTheMember(t *testing.T) {
	for _, tt := range []struct {
		name        string
		at          []time.Duration // messages
		start, span time.Duration
		parts       int
	}{
		{"the last message before it was sent", []time.Duration{-time.Second, 10 * time.Millisecond, time.Second}, 10 * time.Millisecond, 80 * time.Millisecond, 3},
		{"no message", nil, 40 * time.Millisecond, 50 * time.Millisecond, 2},
		{"a message long ago", []time.Duration{-time.Hour}, 40 * time.Millisecond, 50 * time.Millisecond, 2},
	} {
		spans := tracerWithUpdates(Options{}, tt.at...).spans(change())
		whole := spans[len(spans)-1]
		if whole.Start != unixNanoString(epoch.Add(tt.start)) || whole.End != unixNanoString(epoch.Add(tt.start+tt.span)) || len(spans) != tt.parts+1 {
			t.Errorf("%s: %+v", tt.name, spans)
		}
		for _, part := range spans[:tt.parts] {
			if part.Trace != whole.Trace || part.Parent != whole.ID || part.ID == whole.ID {
				t.Errorf("%s: %+v is no part of %+v", tt.name, part, whole)
			}
		}
	}
}

func TestOldMessagesAreForgotten(t *testing.T) {
	tracer := tracerWithUpdates(Options{}, 0, time.Minute)
	if tracer.expireUpdates(epoch.Add(updateRetention + time.Second)); len(tracer.memberUpdates[uuid.UUID{7}]) != 1 {
		t.Errorf("%v", tracer.memberUpdates)
	}
	if tracer.expireUpdates(epoch.Add(time.Hour)); len(tracer.memberUpdates) != 0 {
		t.Errorf("%v", tracer.memberUpdates)
	}
}

func TestCollectorThatFailsIsLoggedOnce(t *testing.T) {
	status := http.StatusServiceUnavailable
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body map[string]any
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil || r.URL.Path != "/v1/traces" || len(body) != 1 {
			t.Errorf("POST %s with %v, %v", r.URL, body, err)
		}
		w.WriteHeader(status)
	}))
	defer collector.Close()
	var log bytes.Buffer
	tracer := tracerWithUpdates(Options{Collector: Collector{URL: collector.URL + "/v1/traces"}, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	for _, status = range []int{503, 503, 200, 200} {
		tracer.logResult(tracer.send(t.Context(), tracer.spans(change())))
	}
	if strings.Count(log.String(), "\n") != 2 || !strings.Contains(log.String(), "503") {
		t.Errorf("%s", &log)
	}
}

func TestTracesAreSentWithHeadersToACollectorWithACAOfItsOwn(t *testing.T) {
	var got string
	collector := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { got = r.URL.Path + " " + r.Header.Get("X-Team") }))
	defer collector.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	to := Collector{URL: collector.URL + "/own", Headers: map[string]string{"x-team": "edge"}, TLS: certs.Files{PeerCA: ca}}
	tracer := tracerWithUpdates(Options{Collector: to})
	if err := tracer.send(t.Context(), tracer.spans(change())); err == nil {
		t.Error("a trace was sent without the file")
	}
	if problems := tracer.Files.Problems(); len(problems) != 1 || !strings.Contains(problems[0].Text, ca) {
		t.Errorf("without the file, the problems are %v", problems)
	}
	own := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: collector.Certificate().Raw})
	if err := os.WriteFile(ca, append(own, own[:100]...), 0o600); err != nil { // and one that is damaged
		t.Fatal(err)
	}
	tracer.Files.Poll()
	if err := tracer.send(t.Context(), tracer.spans(change())); err != nil || got != "/own edge" {
		t.Errorf("%q, %v", got, err)
	}
}

// protobufField returns the last value at a path of field numbers, without its length or tag.
func protobufField(message []byte, path ...protowire.Number) []byte {
	for _, wanted := range path {
		var value []byte
		for len(message) > 0 {
			number, kind, tagLength := protowire.ConsumeTag(message)
			_, _, length := protowire.ConsumeField(message)
			if number == wanted {
				if value = message[tagLength:length]; kind == protowire.BytesType {
					value, _ = protowire.ConsumeBytes(value)
				}
			}
			message = message[length:]
		}
		message = value
	}
	return message
}

func TestTracesAreSentAsCompressedProtobufToACollectorThatAnswers202(t *testing.T) {
	var header http.Header
	var body []byte
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if plain, err := gzip.NewReader(r.Body); err == nil {
			header = r.Header
			body, _ = io.ReadAll(plain)
		}
		w.WriteHeader(http.StatusAccepted)
	}))
	defer collector.Close()
	to := Collector{URL: collector.URL, Protobuf: true, Gzip: true, Resource: map[string]string{"site": "berlin"}}
	tracer := tracerWithUpdates(Options{Collector: to})
	spans := tracer.spans(change())
	if err := tracer.send(t.Context(), spans); err != nil {
		t.Fatal(err)
	}
	root, sent := spans[len(spans)-1], protobufField(body, 1, 2, 2)
	end, _ := protowire.ConsumeFixed64(protobufField(sent, 8))
	got := []string{
		header.Get("Content-Type"), header.Get("Content-Encoding"), string(protobufField(body, 1, 1, 1, 2, 1)),
		hex.EncodeToString(protobufField(sent, 1)), string(protobufField(sent, 5)), strconv.FormatUint(end, 10),
	}
	if want := []string{"application/x-protobuf", "gzip", "berlin", root.Trace, root.Name, root.End}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRedirectsOfTheCollectorAreNotFollowed(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("another server is asked") }))
	defer other.Close()
	collector := httptest.NewServer(http.RedirectHandler(other.URL, http.StatusTemporaryRedirect))
	defer collector.Close()
	tracer := tracerWithUpdates(Options{Collector: Collector{URL: collector.URL}})
	if err := tracer.send(t.Context(), tracer.spans(change())); err == nil || !strings.Contains(err.Error(), "307") {
		t.Error(err)
	}
}

func TestEndOfTheServerIsNoFailureOfTheCollector(t *testing.T) {
	asked := make(chan struct{})
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // then the server notices that the client leaves
		close(asked)
		<-r.Context().Done()
	}))
	defer collector.Close()
	var log bytes.Buffer
	tracer := tracerWithUpdates(Options{
		Collector: Collector{URL: collector.URL}, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		Changes: func(time.Time) []ledger.Removal { return []ledger.Removal{change()} },
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); tracer.Run(ctx) }()
	<-asked
	cancel()
	<-done
	if log.Len() > 0 {
		t.Errorf("%s", &log)
	}
}
