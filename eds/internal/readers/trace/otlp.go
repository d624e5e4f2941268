package trace

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// The JSON of OTLP over HTTP, as far as it is needed: opentelemetry-proto/docs/specification.md. Its
// 64-bit numbers are texts, its ids hexadecimal.

const (
	sendWithin   = 5 * time.Second
	sendMost     = time.Minute // meanwhile no other trace is sent
	maxAddresses = 10          // in an attribute
)

// Collector is an OpenTelemetry collector, as OpenTelemetry's variables for exporters describe it.
type Collector struct {
	URL     string            // for traces, as it is
	Headers map[string]string // of each request
	TLS     certs.Files       // read for each request
	Timeout time.Duration     // of a request, at most 1 minute; 0: 5 s
}

// Check returns an error that begins with the URL if that cannot be one.
func (c Collector) Check() error {
	u, err := url.Parse(c.URL)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return fmt.Errorf("%q: want a URL such as http://127.0.0.1:4318", c.URL)
	}
	return nil
}

// client returns one for one request: there is at most one in a second, and a file that was replaced counts at once.
func (c Collector) client() (*http.Client, error) {
	tls, err := certs.Client(c.TLS)
	if !reload.Usable(err) {
		return nil, err
	}
	return &http.Client{
		Timeout:       min(cmp.Or(c.Timeout, sendWithin), sendMost),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // traces go nowhere else
		Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: tls, DisableKeepAlives: true, ForceAttemptHTTP2: true},
	}, nil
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

const internal = 1 // SPAN_KIND_INTERNAL

func newSpan(trace, parent, name string, start, end time.Time) span {
	return span{Trace: trace, ID: newID(8), Parent: parent, Name: name, Kind: internal, Start: nano(start), End: nano(end)}
}

func newID(bytes int) string {
	b := make([]byte, bytes)
	rand.Read(b) // it never fails
	return hex.EncodeToString(b)
}

func nano(t time.Time) string { return strconv.FormatInt(t.UnixNano(), 10) }

func text(key, value string) attribute {
	return attribute{key, map[string]string{"stringValue": value}}
}

func number(key string, n int) attribute {
	return attribute{key, map[string]string{"intValue": strconv.Itoa(n)}}
}

func addresses(endpoints []ledger.Removed) string {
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

// send posts spans in one request.
func (t *Tracer) send(ctx context.Context, spans []span) error {
	type object map[string]any
	body, err := json.Marshal(object{"resourceSpans": []object{{
		"resource":   object{"attributes": []attribute{text("service.name", "rollcall-eds"), text("service.instance.id", t.Self.String()), text("service.version", t.Version)}},
		"scopeSpans": []object{{"scope": object{"name": "rollcall"}, "spans": spans}},
	}}})
	if err != nil {
		return err
	}
	client, err := t.Collector.client()
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, t.Collector.URL, bytes.NewReader(body))
	if err != nil {
		return err
	}
	for name, value := range t.Collector.Headers {
		req.Header.Set(name, value)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("the collector answers %s", resp.Status)
	}
	return nil
}
