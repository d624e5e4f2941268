package main

import (
	"cmp"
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
	collector.Headers, collector.Timeout = o.parsePairs(o.lookup("HEADERS")), o.timeout()
	_, protocol := o.lookup("PROTOCOL")
	collector.Protobuf = strings.EqualFold(protocol, "http/protobuf")
	collector.Gzip, collector.Resource = o.usesGzip(), o.resource()
	o.warnOfUnsupportedVariables()
}

// isEnabled reports whether the environment allows traces, and whether it asks for them by naming the exporter.
func (o otelEnv) isEnabled() (isAllowed, isRequested bool) {
	isNeverSampled := strings.HasSuffix(o.word("OTEL_TRACES_SAMPLER"), "always_off")
	if o.word("OTEL_SDK_DISABLED") == "true" || isNeverSampled {
		return false, false
	}
	exporters := strings.FieldsFunc(o.word("OTEL_TRACES_EXPORTER"), func(r rune) bool { return r == ',' || r == ' ' })
	for _, exporter := range exporters {
		if exporter != "otlp" && exporter != "none" {
			o.warn("ignoring a trace exporter in OTEL_TRACES_EXPORTER: want otlp or none", "exporter", exporter)
		}
	}
	isRequested = slices.Contains(exporters, "otlp")
	return isRequested || len(exporters) == 0, isRequested
}

// word returns the value of a variable that is a choice, in which case does not matter.
func (o otelEnv) word(name string) string { return strings.ToLower(strings.TrimSpace(o.getenv(name))) }

func (o otelEnv) usesGzip() bool {
	name, compression := o.lookup("COMPRESSION")
	if !slices.Contains([]string{"", "none", "gzip"}, strings.ToLower(compression)) {
		o.warn("traces are sent uncompressed: want gzip or none", "variable", name, "value", compression)
	}
	return strings.EqualFold(compression, "gzip")
}

func (o otelEnv) resource() map[string]string {
	const variable = "OTEL_RESOURCE_ATTRIBUTES"
	attributes := o.parsePairs(variable, o.getenv(variable))
	if name := strings.TrimSpace(o.getenv("OTEL_SERVICE_NAME")); name != "" {
		attributes["service.name"] = name
	}
	return attributes
}

// warnOfUnsupportedVariables names the settings for traces that have no effect, because every change is traced and sent
// within a second.
func (o otelEnv) warnOfUnsupportedVariables() {
	ignored := slices.DeleteFunc([]string{
		"OTEL_BSP_SCHEDULE_DELAY", "OTEL_BSP_EXPORT_TIMEOUT", "OTEL_BSP_MAX_QUEUE_SIZE",
		"OTEL_BSP_MAX_EXPORT_BATCH_SIZE", "OTEL_ATTRIBUTE_COUNT_LIMIT", "OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT",
		"OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT", "OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT",
	}, func(name string) bool { return o.word(name) == "" })
	if sampler := o.word("OTEL_TRACES_SAMPLER"); sampler != "" && !strings.HasSuffix(sampler, "always_on") {
		ignored = append(ignored, "OTEL_TRACES_SAMPLER")
	}
	if len(ignored) > 0 {
		o.warn("ignoring unsupported settings for traces; every change is traced", "variables", ignored)
	}
}

// defaultCollector is where OpenTelemetry sends traces if an exporter is named without an endpoint.
const defaultCollector = "http://localhost:4318"

// endpoint returns the collector's URL, or "" if tracing is off. tracesOnly reports whether the URL came from the
// variable for traces, in which case it is used as is, without appending a path.
func (o otelEnv) endpoint() (tracesOnly bool, endpointURL string, err error) {
	isAllowed, isRequested := o.isEnabled()
	name, endpointURL := o.lookup("ENDPOINT")
	if isRequested {
		endpointURL = cmp.Or(endpointURL, defaultCollector)
	}
	if isAllowed && o.word("OTEL_CONFIG_FILE") != "" {
		o.warn("ignoring OTEL_CONFIG_FILE: configure traces with the variables OTEL_EXPORTER_OTLP_*")
	}
	if !isAllowed || endpointURL == "" {
		return false, "", nil
	}
	protocolVar, protocol := o.lookup("PROTOCOL")
	if !slices.Contains([]string{"", "http/json", "http/protobuf"}, strings.ToLower(protocol)) {
		return false, "", fmt.Errorf("%s is %q: want http/json or http/protobuf, and the collector's port for HTTP, usually 4318",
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

// parsePairs parses the comma-separated name=value pairs in a variable, whose values are URL-encoded. Warnings never include a value,
// because it may be a secret.
func (o otelEnv) parsePairs(name, text string) map[string]string {
	pairs := make(map[string]string)
	for pair := range strings.SplitSeq(text, ",") {
		if strings.TrimSpace(pair) == "" {
			continue
		}
		key, value, found := strings.Cut(pair, "=")
		value, err := url.PathUnescape(strings.TrimSpace(value))
		if key = strings.TrimSpace(key); !found || key == "" || err != nil {
			o.warn("ignoring a malformed setting for traces: want name=value, separated by commas, and % written as %25",
				"variable", name)
			continue
		}
		pairs[key] = value
	}
	return pairs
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
