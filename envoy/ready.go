package envoy

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"
)

const (
	readyPollInterval   = 50 * time.Millisecond
	readyRequestTimeout = time.Second

	// An Envoy may wait for its EDS servers indefinitely. After slowStartAfter, it is therefore polled less often.
	slowStartAfter        = time.Minute
	slowStartPollInterval = time.Second

	maxAdminResponse = 1 << 20
)

// watchStartup calls AdminOpened and Ready when Envoy gets that far, unless ctx is done first.
func (o RunOptions) watchStartup(ctx context.Context, adminAddrFile string) {
	var admin string
	isOpen := func() (ok bool) {
		admin, ok = readAdminAddress(adminAddrFile)
		return ok
	}
	if !pollUntil(ctx, isOpen) {
		return
	}
	if o.AdminOpened != nil {
		o.AdminOpened(admin)
	}
	if o.Ready != nil && pollUntil(ctx, func() bool { return isReady(ctx, admin) }) {
		o.Ready(admin)
	}
}

// pollUntil reports whether condition has become true before ctx is done.
func pollUntil(ctx context.Context, condition func() bool) bool {
	tick := time.NewTicker(readyPollInterval)
	defer tick.Stop()
	slowStart := time.After(slowStartAfter)
	for !condition() {
		select {
		case <-ctx.Done():
			return false
		case <-slowStart:
			tick.Reset(slowStartPollInterval)
		case <-tick.C:
		}
	}
	return true
}

// readAdminAddress returns the address of the admin interface from file, which Envoy writes once it is listening. Until
// then, another Envoy might respond at the configured address.
func readAdminAddress(file string) (address string, ok bool) {
	content, err := os.ReadFile(file)
	address = strings.TrimSpace(string(content))
	return address, err == nil && address != ""
}

func isReady(ctx context.Context, admin string) bool {
	ctx, cancel := context.WithTimeout(ctx, readyRequestTimeout)
	defer cancel()
	_, err := callAdmin(ctx, http.MethodGet, admin, "/ready")
	return err == nil
}

// callAdmin sends a request to Envoy's admin interface and returns the body. Any status other than 200 is an error.
func callAdmin(ctx context.Context, method, admin, path string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+admin+path, http.NoBody)
	if err != nil {
		return "", err
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s %s: %s", method, path, resp.Status)
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxAdminResponse))
	return string(body), err
}
