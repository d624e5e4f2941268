package envoy

import (
	"context"
	"net/http"
	"os"
	"strings"
	"time"
)

const (
	readyTimeout      = time.Minute // Longer than DefaultInitialFetchTimeout.
	readyPollInterval = 50 * time.Millisecond
)

// awaitReady calls ready with the admin interface's address once Envoy accepts requests, unless ctx is done first. It
// reads the address from file, which Envoy writes once it is listening, because until then another Envoy might respond
// at the configured address.
func awaitReady(ctx context.Context, file string, ready func(admin string)) {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Second}
	tick := time.NewTicker(readyPollInterval)
	defer tick.Stop()
	for {
		b, err := os.ReadFile(file)
		if admin := strings.TrimSpace(string(b)); err == nil && isReady(ctx, client, admin) {
			ready(admin)
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func isReady(ctx context.Context, client *http.Client, admin string) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+admin+"/ready", http.NoBody)
	if err != nil {
		return false
	}
	resp, err := client.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}
