package main

import (
	"strings"
	"testing"
)

func TestEveryCommandHasASummary(t *testing.T) {
	for _, c := range newRoot().Commands() {
		if c.Short == "" {
			t.Errorf("%s has no summary", c.Name())
		}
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
