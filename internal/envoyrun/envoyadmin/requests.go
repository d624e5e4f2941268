package envoyadmin

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	requestTimeout  = 5 * time.Second
	maxResponseSize = 8 << 20 // In bytes.
	pollInterval    = 500 * time.Millisecond

	// connectionGauges include the connections that are still in a listener filter, such as the one that waits for TLS.
	connectionGauges = `^listener\..*\.downstream_(pre_)?cx_active$`
	// startupStats show what Envoy has given up on in order to become ready, and which clusters have their endpoints.
	startupStats = `\.(init_fetch_timeout|update_rejected|listener_create_failure|update_success|membership_total)$`
)

// CloseListeners makes Envoy stop accepting connections, and ask each HTTP caller to reconnect after its next response.
func CloseListeners(ctx context.Context, admin string) error {
	// In this order, a caller that reconnects cannot reach the same Envoy again.
	for _, path := range []string{"/drain_listeners", "/healthcheck/fail"} {
		if _, err := call(ctx, http.MethodPost, admin, path); err != nil {
			return err
		}
	}
	return nil
}

// AwaitNoConnections returns when Envoy has no connections from callers, or when ctx is done. It also waits for idle
// connections, because a request may be on its way on any of them.
func AwaitNoConnections(ctx context.Context, admin string) {
	isFromCallers := func(name string) bool { return !strings.HasPrefix(name, "listener.admin.") }
	for backoff.Sleep(ctx, pollInterval) == nil {
		if open, err := nonZeroStats(ctx, admin, connectionGauges); err == nil && !slices.ContainsFunc(open, isFromCallers) {
			return
		}
	}
}

// CheckStartup returns an error if Envoy has become ready without a part of its configuration.
func CheckStartup(ctx context.Context, admin string) error {
	names, err := nonZeroStats(ctx, admin, startupStats)
	if err != nil {
		return err
	}
	slices.Sort(names)
	has := func(name string) bool {
		_, found := slices.BinarySearch(names, name)
		return found
	}
	for _, name := range names {
		stat := path.Ext(name)
		resource := strings.TrimSuffix(name, stat)
		switch stat {
		case ".update_success", ".membership_total":
			continue
		case ".init_fetch_timeout": // The resource may have arrived later, or have come from Envoy's cache.
			if has(resource+".update_success") || has(resource+".membership_total") {
				continue
			}
		}
		return fmt.Errorf("envoy lacks a part of its configuration (%s): see its log above", name)
	}
	return nil
}

// nonZeroStats returns the names of the statistics that match filter and are above zero.
func nonZeroStats(ctx context.Context, admin, filter string) (names []string, err error) {
	stats, err := Get(ctx, admin, "/stats?usedonly&filter="+url.QueryEscape(filter))
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(stats) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ": "); ok && value != "0" {
			names = append(names, name)
		}
	}
	return names, nil
}

// Get returns the body of a page of the admin interface. Any status other than 200 is an error. If the response breaks off,
// Get returns the start of the body along with the error.
func Get(ctx context.Context, admin, path string) (string, error) {
	return call(ctx, http.MethodGet, admin, path)
}

// call sends one request on a connection of its own.
func call(ctx context.Context, method, admin, path string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	c := Client{Address: admin, transport: http.Transport{DisableKeepAlives: true}}
	body, err := c.open(ctx, method, path)
	if err != nil {
		return "", err
	}
	defer body.Close()
	text, err := io.ReadAll(io.LimitReader(body, maxResponseSize))
	return string(text), err
}
