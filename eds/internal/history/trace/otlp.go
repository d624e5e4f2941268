package trace

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// This file implements the subset of OTLP/HTTP that the Tracer needs (see
// opentelemetry-proto/docs/specification.md). In its JSON encoding, 64-bit numbers are strings and IDs are hexadecimal.

const (
	defaultSendTimeout = 5 * time.Second
	maxSendTimeout     = time.Minute // No other trace is sent while a request is pending.
	maxAddresses       = 10          // The most addresses listed in one attribute.
)

// Collector describes an OpenTelemetry collector. Its fields correspond to OpenTelemetry's exporter environment
// variables.
type Collector struct {
	URL      string            // The full URL for traces. No path is appended.
	Headers  map[string]string // Added to each request.
	TLS      certs.Files       // The files are reloaded when they change.
	Timeout  time.Duration     // Limits each request, up to 1 minute. Zero means 5 seconds.
	Protobuf bool              // Whether to send protobuf instead of JSON.
	Gzip     bool              // Whether to compress each request.
	// Attributes of the process, which take precedence over the default ones, such as service.name.
	Resource map[string]string
}

// Check returns an error, which starts with the URL, if the URL is invalid.
func (c Collector) Check() error {
	u, err := url.Parse(c.URL)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Host == "" {
		return fmt.Errorf("%q: want a URL such as http://127.0.0.1:4318", c.URL)
	}
	return nil
}

// CheckFiles returns an error if anything is wrong with the collector's TLS files.
func CheckFiles(c Collector) error {
	_, err := c.newClient()
	return err
}

// watchClient returns the client for the collector, which is nil until the TLS files are usable.
func (c Collector) watchClient(files *reload.Watcher) *reload.Value[*http.Client] {
	paths := slices.DeleteFunc([]string{c.TLS.PeerCA, c.TLS.Cert, c.TLS.Key}, func(path string) bool { return path == "" })
	// Watch never fails for a Feature.
	client, _ := reload.Watch(files, reload.Source[*http.Client]{
		Feature: "traces", Paths: paths, Read: c.newClient, GracePeriod: certs.KeyMismatchGrace,
	})
	return client
}

// newClient reads the TLS files. The error may be a reload.Incomplete, in which case the client is still usable.
func (c Collector) newClient() (*http.Client, error) {
	tls, err := certs.Client(c.TLS)
	if err != nil {
		err = fmt.Errorf("TLS files for the trace collector: %w", err)
	}
	if !reload.Usable(err) {
		return nil, err
	}
	return &http.Client{
		Timeout: min(cmp.Or(c.Timeout, defaultSendTimeout), maxSendTimeout),
		// Never send traces to another URL.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			Proxy:             http.ProxyFromEnvironment,
			TLSClientConfig:   tls,
			DisableKeepAlives: true,
			ForceAttemptHTTP2: true,
		},
	}, err
}

type span struct {
	Trace      string      `json:"traceId"`
	ID         string      `json:"spanId"`
	Parent     string      `json:"parentSpanId,omitempty"`
	Name       string      `json:"name"`
	Kind       int         `json:"kind"`
	Start      string      `json:"startTimeUnixNano"`
	End        string      `json:"endTimeUnixNano"`
	Attributes []attribute `json:"attributes,omitempty"`
}

type attribute struct {
	Key   string            `json:"key"`
	Value map[string]string `json:"value"`
}

const spanKindInternal = 1 // SPAN_KIND_INTERNAL

func newSpan(trace, parent, name string, start, end time.Time) span {
	return span{
		Trace:  trace,
		ID:     newID(8),
		Parent: parent,
		Name:   name,
		Kind:   spanKindInternal,
		Start:  unixNanoString(start),
		End:    unixNanoString(end),
	}
}

func newID(bytes int) string {
	b := make([]byte, bytes)
	rand.Read(b) // This never fails.
	return hex.EncodeToString(b)
}

func unixNanoString(t time.Time) string { return strconv.FormatInt(t.UnixNano(), 10) }

func stringAttribute(key, value string) attribute {
	return attribute{key, map[string]string{"stringValue": value}}
}

func intAttribute(key string, n int) attribute {
	return attribute{key, map[string]string{"intValue": strconv.Itoa(n)}}
}

func formatAddresses(endpoints []ledger.AffectedEndpoint) string {
	var b strings.Builder
	for i, e := range endpoints {
		if i == maxAddresses {
			fmt.Fprintf(&b, " and %d more", len(endpoints)-i)
			break
		}
		if i > 0 {
			b.WriteByte(' ')
		}
		b.WriteString(e.Addr.String())
	}
	return b.String()
}

const scopeName = "rollcall"

// resource returns the attributes that describe this EDS server.
func (t *Tracer) resource() (attributes []attribute) {
	values := map[string]string{
		"service.name":        "rollcall-eds",
		"service.instance.id": t.Self.String(),
		"service.version":     t.Version,
	}
	maps.Copy(values, t.Collector.Resource)
	for _, key := range slices.Sorted(maps.Keys(values)) {
		attributes = append(attributes, stringAttribute(key, values[key]))
	}
	return attributes
}

// encode returns the uncompressed body of a request.
func (t *Tracer) encode(spans []span) (body []byte, contentType string, err error) {
	if t.Collector.Protobuf {
		return encodeProtobuf(t.resource(), spans), "application/x-protobuf", nil
	}
	type object map[string]any
	body, err = json.Marshal(object{"resourceSpans": []object{{
		"resource":   object{"attributes": t.resource()},
		"scopeSpans": []object{{"scope": object{"name": scopeName}, "spans": spans}},
	}}})
	return body, "application/json", err
}

func compress(body []byte) []byte {
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, _ = w.Write(body) // Writing to a bytes.Buffer cannot fail.
	_ = w.Close()
	return compressed.Bytes()
}

// send posts spans in one request.
func (t *Tracer) send(ctx context.Context, spans []span) error {
	body, contentType, err := t.encode(spans)
	if err != nil {
		return err
	}
	if t.Collector.Gzip {
		body = compress(body)
	}
	client := t.client.Get()
	if client == nil {
		return errors.New("the TLS files cannot be used")
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, t.Collector.URL, bytes.NewReader(body))
	if err != nil {
		return err
	}
	for name, value := range t.Collector.Headers {
		req.Header.Set(name, value)
	}
	req.Header.Set("Content-Type", contentType)
	if t.Collector.Gzip {
		req.Header.Set("Content-Encoding", "gzip")
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode < 200 || resp.StatusCode > 299 {
		return fmt.Errorf("the collector returned %s", resp.Status)
	}
	return nil
}
