package main

import (
	"os"
	"slices"
	"strings"
	"testing"
)

func TestEveryCommandIsListedInBothBinaries(t *testing.T) {
	all, err := os.ReadFile("../rollcall-eds/testdata/flags.golden")
	if err != nil {
		t.Fatal(err)
	}
	var want, got []string
	for line := range strings.Lines(string(all)) {
		// Only the container image runs healthcheck, and its binary is rollcall-eds.
		if words := strings.Fields(line); words[0] == "rollcall" && len(words) > 1 && words[1] != "healthcheck" {
			want = append(want, words[1])
		}
	}
	want = slices.Compact(want) // subcommands and aliases follow
	for _, c := range newRoot().Commands() {
		if c.Short == "" {
			t.Errorf("%s has no summary", c.Name())
		}
		if c.Name() != "completion" && c.Name() != "help" {
			got = append(got, c.Name())
		}
	}
	if strings.Join(got, " ") != strings.Join(want, " ") {
		t.Errorf("rollcall lists\n%s\nrollcall-eds has\n%s", got, want)
	}
}

func TestCommandsOfTheOtherBinaryAreRecognized(t *testing.T) {
	for line, want := range map[string]string{
		"eds": "eds", "eds --http 127.0.0.1:0": "eds", "help eds": "eds", "help envoy run": "envoy", "envoy run --help": "envoy",
		"__complete eds --ht": "eds", "__completeNoDesc security ": "security", "security check upstream": "security",
		"": "", "--help": "", "help": "", "upstream --service eds": "", "run -- eds": "", "drain eds 10.0.0.1:80": "", "help upstream": "", "__complete e": "", "edss": "",
	} {
		if got := edsCommandName(newRoot(), strings.Fields(line)); got != want {
			t.Errorf("rollcall %s: %q, want %q", line, got, want)
		}
	}
}
