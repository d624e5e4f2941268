package main

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/latejoin"
)

const (
	envoyStatsTimeout = time.Second
	maxEnvoyStatsSize = 64 << 10 // In bytes.

	// versionGauges matches the gauges that are zero until an EDS server has sent clusters or endpoints.
	versionGauges = `^(cluster_manager\.cds|cluster\..*)\.version$`
)

var nonZeroStat = regexp.MustCompile(`(?m): [1-9][0-9]*$`)

// allowRestartAfterJoin lets a late join restart an Envoy that no EDS server has configured. Call the result with the
// address of the admin interface once Envoy is ready.
func allowRestartAfterJoin(ctx context.Context) (onReady func(admin string)) {
	var adminAddr atomic.Pointer[string]
	latejoin.Allow(ctx, latejoin.Process{HasServer: func() bool {
		admin := adminAddr.Load()
		return admin != nil && hasReceivedConfig(ctx, *admin)
	}})
	return func(admin string) { adminAddr.Store(&admin) }
}

// hasReceivedConfig reports whether an EDS server has configured Envoy. Being ready does not show that, because Envoy
// stops waiting after its initial fetch timeout.
func hasReceivedConfig(ctx context.Context, admin string) bool {
	ctx, cancel := context.WithTimeout(ctx, envoyStatsTimeout)
	defer cancel()
	statsURL := "http://" + admin + "/stats?usedonly&filter=" + url.QueryEscape(versionGauges)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, statsURL, http.NoBody)
	if err != nil {
		return false
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	stats, _ := io.ReadAll(io.LimitReader(resp.Body, maxEnvoyStatsSize)) // A part of the list is evidence too.
	return nonZeroStat.Match(stats)
}
