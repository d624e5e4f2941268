package main

import (
	"strings"
	"testing"
)

func TestTableShowsTheMedianAndTheWorstTrialOfWhatWasMeasured(t *testing.T) {
	stacks := allStacks()
	var out strings.Builder
	err := printTable(&out, []stackResult{
		{stacks[0], samples{columnHangOfFive: {9, 14, 7}, columnUpload: {95, 90, 96}}},
		{stacks[1], samples{columnUpload: {100, 100, 100}}},
		{stacks[2], samples{}},
	})
	want := "| Stack | Policy | Lost to a hang of one of five | HTTPS upload |\n" +
		"|---|---|---|---|\n" +
		"| rollcall | `adaptive` (default) | 9 (14) | 95.0 MB/s (90.0 MB/s) |\n" +
		"| Envoy, hand-written | round robin |  | 100.0 MB/s |\n"
	if err != nil || out.String() != want {
		t.Errorf("got error %v and table\n%s\nwant\n%s", err, &out, want)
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

func TestTableOfSetupsHasAColumnForEachFault(t *testing.T) {
	var out strings.Builder
	measured := samples{columnStart: {90}, columnHangOfFive: {9, 4, 7}, columnHangOfTwo: {15}, columnFailing: {5}}
	err := printSetups(&out, []stackResult{{allSetups()[0], measured}})
	want := "| Setup | Lost to `kill -9` | Lost to a hang of one of five | Lost to a hang of one of two | " +
		"Share of a slow endpoint | Share of a failing endpoint |\n" +
		"|---|---|---|---|---|---|\n" +
		"| A dynamic Envoy |  | 7 (9) | 15 |  | 5.0% |\n"
	if err != nil || out.String() != want {
		t.Errorf("got error %v and table\n%s\nwant\n%s", err, &out, want)
	}
}
