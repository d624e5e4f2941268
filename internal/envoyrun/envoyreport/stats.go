package envoyreport

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	// statsTimeout limits all the requests for one sample together.
	statsTimeout = 2 * time.Second
	// maxStatsBytes has room for the histograms of 10,000 services with long names. A response is parsed as it arrives.
	maxStatsBytes = 32 << 20
)

// adminClient reads statistics from Envoy's admin interface.
type adminClient struct {
	transport http.RoundTripper
	address   string
}

// openStats requests the statistics of one type whose names match filter. Reading more than maxStatsBytes is an error,
// because a missing counter would look like one that was reset.
func (a adminClient) openStats(ctx context.Context, statType, filter string) (io.ReadCloser, error) {
	query := url.Values{"type": {statType}, "filter": {filter}, "histogram_buckets": {"cumulative"}}
	target := "http://" + a.address + "/stats?usedonly&" + query.Encode()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, http.NoBody)
	if err != nil {
		return nil, err
	}
	resp, err := a.transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		defer resp.Body.Close()
		return nil, fmt.Errorf("GET /stats: %s", resp.Status)
	}
	return http.MaxBytesReader(nil, resp.Body, maxStatsBytes), nil
}

// scanStats calls visit for each line such as "http.http.no_route: 3".
func scanStats(stats io.Reader, visit func(name, value string)) error {
	lines := bufio.NewScanner(stats)
	for lines.Scan() {
		name, value, _ := strings.Cut(lines.Text(), ": ")
		visit(name, value)
	}
	return lines.Err()
}
