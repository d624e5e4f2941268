// Package proxyless tests discovery without Envoy: gRPC's xDS clients, DNS and Prometheus.
package proxyless
