package main

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds"
)

const collector = "http://collector:4318"

func TestVariablesOfOpenTelemetrySayWhereTracesGo(t *testing.T) {
	for _, tt := range []struct {
		env  string // without OTEL_, separated by spaces
		want eds.Options
		warn string
	}{
		{"", eds.Options{}, ""},
		{"EXPORTER_OTLP_ENDPOINT=" + collector, eds.Options{Traces: collector}, ""},
		{"EXPORTER_OTLP_ENDPOINT=x EXPORTER_OTLP_TRACES_ENDPOINT=" + collector + "/own", eds.Options{Collector: eds.Collector{URL: collector + "/own"}}, ""},
		{"EXPORTER_OTLP_ENDPOINT=collector:4317", eds.Options{}, `OTEL_EXPORTER_OTLP_ENDPOINT is "collector:4317": want a URL such as`},
		{"EXPORTER_OTLP_ENDPOINT=http://collector:4317 EXPORTER_OTLP_PROTOCOL=grpc", eds.Options{}, `OTEL_EXPORTER_OTLP_PROTOCOL is "grpc": want http/json`},
		{"EXPORTER_OTLP_ENDPOINT=" + collector + " EXPORTER_OTLP_PROTOCOL=grpc EXPORTER_OTLP_TRACES_PROTOCOL=http/protobuf", eds.Options{Traces: collector, Collector: eds.Collector{Protobuf: true}}, ""},
		{"EXPORTER_OTLP_ENDPOINT=" + collector + " EXPORTER_OTLP_PROTOCOL=http", eds.Options{}, `OTEL_EXPORTER_OTLP_PROTOCOL is "http"`},
		{"EXPORTER_OTLP_ENDPOINT=" + collector + " TRACES_EXPORTER=OTLP", eds.Options{Traces: collector}, ""},
		{"CONFIG_FILE=otel.yaml", eds.Options{}, "OTEL_CONFIG_FILE"},
		{"TRACES_EXPORTER=otlp", eds.Options{Traces: "http://localhost:4318"}, ""},
		{"EXPORTER_OTLP_ENDPOINT=" + collector + " TRACES_EXPORTER=zipkin", eds.Options{}, "zipkin"},
		{"EXPORTER_OTLP_ENDPOINT=" + collector + " TRACES_SAMPLER=parentbased_always_off", eds.Options{}, ""},
		{"EXPORTER_OTLP_ENDPOINT=" + collector + " TRACES_SAMPLER=traceidratio BSP_MAX_QUEUE_SIZE=1", eds.Options{Traces: collector}, "OTEL_BSP_MAX_QUEUE_SIZE OTEL_TRACES_SAMPLER"},
		{"EXPORTER_OTLP_ENDPOINT=" + collector + " EXPORTER_OTLP_COMPRESSION=zstd", eds.Options{Traces: collector}, "want gzip or none"},
		{
			"EXPORTER_OTLP_ENDPOINT=" + collector + " EXPORTER_OTLP_COMPRESSION=gzip SERVICE_NAME=eds RESOURCE_ATTRIBUTES=service.name=x,site=a%20b",
			eds.Options{Traces: collector, Collector: eds.Collector{Gzip: true, Resource: map[string]string{"service.name": "eds", "site": "a b"}}}, "",
		},
		{"EXPORTER_OTLP_ENDPOINT=collector:4317 SDK_DISABLED=True", eds.Options{}, ""},
		{"EXPORTER_OTLP_ENDPOINT=collector:4317 TRACES_EXPORTER=none", eds.Options{}, ""},
		{"EXPORTER_OTLP_ENDPOINT=" + collector + " TRACES_EXPORTER=console,otlp", eds.Options{Traces: collector}, "console"},
		{
			"EXPORTER_OTLP_ENDPOINT=" + collector + " EXPORTER_OTLP_HEADERS=Authorization=Basic%20YQ==,x-team=a%2Cb, EXPORTER_OTLP_TIMEOUT=2500 EXPORTER_OTLP_CERTIFICATE=ca.pem EXPORTER_OTLP_CLIENT_CERTIFICATE=own.pem EXPORTER_OTLP_TRACES_CLIENT_KEY=key.pem",
			eds.Options{Traces: collector, Collector: eds.Collector{
				Headers: map[string]string{"Authorization": "Basic YQ==", "x-team": "a,b"}, Timeout: 2500 * time.Millisecond,
				TLS: eds.TLSFiles{Cert: "own.pem", Key: "key.pem", PeerCA: "ca.pem"},
			}}, "",
		},
		{"EXPORTER_OTLP_ENDPOINT=" + collector + " EXPORTER_OTLP_TRACES_HEADERS=secret,a=b", eds.Options{Traces: collector, Collector: eds.Collector{Headers: map[string]string{"a": "b"}}}, "OTEL_EXPORTER_OTLP_TRACES_HEADERS"},
		{"EXPORTER_OTLP_ENDPOINT=" + collector + " EXPORTER_OTLP_TIMEOUT=10s", eds.Options{Traces: collector}, `OTEL_EXPORTER_OTLP_TIMEOUT is "10s": want milliseconds`},
		{"EXPORTER_OTLP_ENDPOINT=" + collector + " EXPORTER_OTLP_CLIENT_KEY=key.pem", eds.Options{Traces: collector}, "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE"},
	} {
		env := make(map[string]string)
		for pair := range strings.FieldsSeq(tt.env) {
			name, value, _ := strings.Cut(pair, "=")
			env["OTEL_"+name] = value
		}
		var got eds.Options
		var warned []string
		otelEnv{func(name string) string { return env[name] }, func(said string, attrs ...any) { warned = append(warned, said+fmt.Sprint(attrs...)) }}.apply(&got)
		if len(got.Collector.Headers) == 0 {
			got.Collector.Headers = nil
		}
		if len(got.Collector.Resource) == 0 {
			got.Collector.Resource = nil
		}
		if !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: %+v", tt.env, got)
		}
		if all := strings.Join(warned, " "); (all == "") != (tt.warn == "") || !strings.Contains(all, tt.warn) || len(warned) > 1 || strings.Contains(all, "secret") {
			t.Errorf("%s: warns %q, want %q", tt.env, warned, tt.warn)
		}
	}
}

func TestNoVariableOfOpenTelemetryKeepsAServerFromStarting(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "collector:4317")
	if said, err := invoke(t, "eds", "--check", "--data-dir", t.TempDir()); err != nil {
		t.Errorf("%q, %v", said, err)
	}
}
