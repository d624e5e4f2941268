package main

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/eds"
)

// otelEnv reads the standard OpenTelemetry exporter variables (opentelemetry.io/docs/specs/otel/protocol/exporter).
// Platforms often set them for every process, so an unusable value only causes a warning and never prevents an EDS
// server from starting.
type otelEnv struct {
	getenv func(string) string
	warn   func(message string, attrs ...any)
}

// apply sets the trace collector in opts, if the environment specifies one.
func (o otelEnv) apply(opts *eds.Options) {
	tracesOnly, endpointURL, err := o.endpoint()
	switch {
	case err != nil:
		o.warn("no traces are sent; set OTEL_TRACES_EXPORTER=none to silence this warning", "err", err)
		return
	case endpointURL == "":
		return
	case tracesOnly:
		opts.Collector.URL = endpointURL
	default:
		opts.Traces = endpointURL
	}
	collector := &opts.Collector
	_, collector.TLS.PeerCA = o.lookup("CERTIFICATE")
	_, collector.TLS.Cert = o.lookup("CLIENT_CERTIFICATE")
	_, collector.TLS.Key = o.lookup("CLIENT_KEY")
	if (collector.TLS.Cert == "") != (collector.TLS.Key == "") {
		o.warn("traces are sent without a client certificate: set both OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE and " +
			"OTEL_EXPORTER_OTLP_CLIENT_KEY")
		collector.TLS.Cert, collector.TLS.Key = "", ""
	}
	collector.Headers, collector.Timeout = o.headers(), o.timeout()
}

// endpoint returns the collector's URL, or "" if tracing is off. tracesOnly reports whether the URL came from the
// variable for traces, in which case it is used as is, without appending a path.
func (o otelEnv) endpoint() (tracesOnly bool, endpointURL string, err error) {
	exporters := strings.FieldsFunc(o.getenv("OTEL_TRACES_EXPORTER"), func(r rune) bool { return r == ',' || r == ' ' })
	usesOtherExporter := len(exporters) > 0 && !slices.Contains(exporters, "otlp")
	if strings.EqualFold(o.getenv("OTEL_SDK_DISABLED"), "true") || usesOtherExporter {
		return false, "", nil
	}
	name, endpointURL := o.lookup("ENDPOINT")
	if endpointURL == "" {
		return false, "", nil
	}
	if protocolVar, protocol := o.lookup("PROTOCOL"); protocol == "grpc" {
		return false, "", fmt.Errorf("%s is %q: want http/json, and the collector's port for HTTP, usually 4318",
			protocolVar, protocol)
	}
	if err := (eds.Collector{URL: endpointURL}).Check(); err != nil {
		return false, "", fmt.Errorf("%s is %w", name, err)
	}
	return name == otlpTracesPrefix+"ENDPOINT", endpointURL, nil
}

const (
	otlpPrefix       = "OTEL_EXPORTER_OTLP_"
	otlpTracesPrefix = otlpPrefix + "TRACES_"
)

// lookup returns the trace-specific variable for a setting, falling back to the variable for all signals. An empty
// variable is treated as unset.
func (o otelEnv) lookup(setting string) (name, value string) {
	for _, name := range []string{otlpTracesPrefix + setting, otlpPrefix + setting} {
		if value := strings.TrimSpace(o.getenv(name)); value != "" {
			return name, value
		}
	}
	return "", ""
}

// headers parses the comma-separated name=value pairs, whose values are URL-encoded. Warnings never include a value,
// because it may be a secret.
func (o otelEnv) headers() map[string]string {
	name, text := o.lookup("HEADERS")
	headers := make(map[string]string)
	for pair := range strings.SplitSeq(text, ",") {
		if strings.TrimSpace(pair) == "" {
			continue
		}
		key, value, found := strings.Cut(pair, "=")
		value, err := url.PathUnescape(strings.TrimSpace(value))
		if key = strings.TrimSpace(key); !found || key == "" || err != nil {
			o.warn("ignoring a malformed trace header: want name=value, separated by commas, and % written as %25",
				"variable", name)
			continue
		}
		headers[key] = value
	}
	return headers
}

// timeout parses the export timeout, which is given in milliseconds. It returns 0 to select the default.
func (o otelEnv) timeout() time.Duration {
	name, text := o.lookup("TIMEOUT")
	if text == "" {
		return 0
	}
	ms, err := strconv.Atoi(text)
	if err != nil || ms <= 0 {
		o.warn("using the default timeout for traces",
			"err", errors.New(name+" is "+strconv.Quote(text)+": want milliseconds, such as 10000"))
		return 0
	}
	return time.Duration(min(ms, 1<<30)) * time.Millisecond
}
