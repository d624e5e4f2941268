package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestTableShowsTheMedianAndTheWorstTrialOfWhatWasMeasured(t *testing.T) {
	stacks := allStacks()
	var out strings.Builder
	err := printTable(&out, []stackResult{
		{stacks[0], samples{columnHang: {9, 14, 7}, columnThroughput: {950, 900, 960}}},
		{stacks[1], samples{columnThroughput: {1000, 1000, 1000}}},
		{stacks[2], samples{}},
	})
	want := "| Stack | Policy | Lost to a hang | Requests/s |\n" +
		"|---|---|---|---|\n" +
		"| rollcall | `adaptive` (default) | 9 (14) | 950 (900) |\n" +
		"| Envoy, hand-written | round robin |  | 1000 |\n" +
		"\nrollcall's configuration reaches 94% of the throughput of the hand-written Envoy " +
		"(95% confidence interval: 90 to 97%).\n"
	if err != nil || out.String() != want {
		t.Errorf("got error %v and table\n%s\nwant\n%s", err, &out, want)
	}
}

func TestAChangeInTheMachinesSpeedDoesNotBlurTheRatioOfPairedTrials(t *testing.T) {
	ratio, low, high := pairedRatio([]float64{900, 450, 1800}, []float64{1000, 500, 2000})
	if got := fmt.Sprintf("%.3f %.3f %.3f", ratio, low, high); got != "0.900 0.900 0.900" {
		t.Errorf("got the ratio and interval %s, want 0.900 for all three", got)
	}
}

func TestThroughputWithFailedRequestsIsRejected(t *testing.T) {
	if rate, err := parseWrkRate("Requests/sec:   9120.50\n"); rate != 9120.5 || err != nil {
		t.Errorf("got %v, %v, want 9120.5", rate, err)
	}
	if _, err := parseWrkRate("  Non-2xx or 3xx responses: 7\nRequests/sec:   9120.50\n"); err == nil {
		t.Error("a run with failed requests was accepted")
	}
}

func TestTableComparesTransferSpeedsWithTraefik(t *testing.T) {
	var out strings.Builder
	err := printTable(&out, []stackResult{
		{stack{name: "rollcall"}, samples{columnUpload: {9, 8, 12}}},
		{stack{name: "traefik"}, samples{columnUpload: {10}}},
	})
	for _, want := range []string{"| 9.0 MB/s (8.0 MB/s) |", "HTTPS upload: rollcall reaches 0.90 of Traefik's speed."} {
		if err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("got error %v and table\n%s\nwant %q in it", err, &out, want)
		}
	}
}
