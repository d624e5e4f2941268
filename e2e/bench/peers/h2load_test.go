package main

import (
	"slices"
	"strings"
	"testing"
	"time"
)

const h2loadReport = `TLS Protocol: TLSv1.3
Cipher: TLS_AES_128_GCM_SHA256
Application protocol: h2

finished in 3.50s, 6120.33 req/s, 310.52KB/s
requests: 18361 total, 18393 started, 18361 done, 18361 succeeded, 0 failed, 0 errored, 0 timeout
status codes: 18361 2xx, 0 3xx, 0 4xx, 0 5xx
`

func TestThroughputIsRejectedAfterFailuresOrWithOtherSettings(t *testing.T) {
	if err := checkH2loadReport(h2loadReport, "h2", true); err != nil {
		t.Error(err)
	}
	for good, bad := range map[string]string{
		"protocol: h2": "protocol: http/1.1",
		"AES_128":      "AES_256",
		" 0 failed":    " 10 failed",
		" 0 3xx":       " 10 3xx",
	} {
		if err := checkH2loadReport(strings.Replace(h2loadReport, good, bad, 1), "h2", true); err == nil {
			t.Errorf("a report with %q in place of %q was accepted", bad, good)
		}
	}
}

func TestLatenciesAreSortedAndAnEmptyOrDamagedLogIsRejected(t *testing.T) {
	got, err := parseLatencies("1700000000000000\t200\t3000\n1700000000000100\t200\t1000\n")
	if want := []time.Duration{time.Millisecond, 3 * time.Millisecond}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
	for _, log := range []string{"", "1700000000000000\t200\n"} {
		if _, err := parseLatencies(log); err == nil {
			t.Errorf("the log %q was accepted", log)
		}
	}
}
