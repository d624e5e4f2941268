package main

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/member"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/operator"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/setup"
)

// The binary rollcall lists and executes the commands of this binary only if cli.EDSCommands has them.
func TestOtherBinaryKnowsEveryCommandOfThisOne(t *testing.T) {
	shared := slices.Concat(member.Commands(), operator.Commands(), setup.Commands(operator.CertsCommands()...))
	isShared := map[string]bool{"init": true}
	for _, c := range cli.Root(shared...).Commands() {
		isShared[c.Name()] = true
	}
	own := make(map[string]string)
	for _, c := range newRoot().Commands() {
		// Only the container image runs healthcheck, and its binary is rollcall-eds.
		if !isShared[c.Name()] && c.Name() != "healthcheck" {
			own[c.Name()] = c.Short
		}
	}
	if !maps.Equal(own, cli.EDSCommands) {
		t.Errorf("only rollcall-eds has the commands\n%q\nbut cli.EDSCommands is\n%q", own, cli.EDSCommands)
	}
}

func TestTheFlagPrintsTheVersionAsTheCommandDoes(t *testing.T) {
	command, err := invoke(t, "version")
	if err != nil {
		t.Fatal(err)
	}
	flag, err := invoke(t, "--version")
	if err != nil || flag != command || !strings.HasPrefix(flag, "rollcall") {
		t.Errorf("it prints %q, %v, want %q", flag, err, command)
	}
}
