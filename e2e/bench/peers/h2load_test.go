package main

import (
	"strings"
	"testing"
)

const h2loadReport = `TLS Protocol: TLSv1.3
Cipher: TLS_AES_128_GCM_SHA256
Application protocol: h2

finished in 3.50s, 6120.33 req/s, 310.52KB/s
requests: 18361 total, 18393 started, 18361 done, 18361 succeeded, 0 failed, 0 errored, 0 timeout
status codes: 18361 2xx, 0 3xx, 0 4xx, 0 5xx
`

func TestHTTPSThroughputIsRejectedAfterFailuresOrWithOtherSettings(t *testing.T) {
	if rate, err := parseH2loadRate(h2loadReport, "h2"); rate != 6120.33 || err != nil {
		t.Errorf("got %v, %v, want 6120.33", rate, err)
	}
	for good, bad := range map[string]string{
		"protocol: h2": "protocol: http/1.1",
		"AES_128":      "AES_256",
		" 0 failed":    " 10 failed",
		" 0 3xx":       " 10 3xx",
		"req/s":        "",
	} {
		if _, err := parseH2loadRate(strings.Replace(h2loadReport, good, bad, 1), "h2"); err == nil {
			t.Errorf("a report with %q in place of %q was accepted", bad, good)
		}
	}
}
